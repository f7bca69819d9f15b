"""What the programs do. A request can fail only within ``armed``, and the rest of a scenario reveals any lasting damage."""

from collections.abc import Callable
from typing import NamedTuple

from flocktime import Clock
from flocktime.stream.redis import Writer
from tests.redis_streams.sweep.backups import DatabaseBackup, RedisBackup
from tests.redis_streams.sweep.checks import check_stream
from tests.redis_streams.sweep.events import STEPS, STREAM
from tests.redis_streams.sweep.trial import STALL_S

_EVENTS = [{"n": number} for number in range(6)]


class Scenario(NamedTuple):
    """``prepare`` runs once, without a fault. Each trial then calls ``run`` on a copy of what ``prepare`` has stored."""

    name: str
    run: Callable
    prepare: Callable = lambda _trial: None


def _write(trial):
    with trial.relay.armed(), trial.connect() as client:
        _push_singly(Writer(client, STREAM, clock=Clock()), _EVENTS)
    trial.relay.close()
    check_stream(trial.redis, _EVENTS)


def _write_with_loss(trial):
    with trial.relay.armed(), trial.connect() as client:
        writer = Writer(client, STREAM, clock=Clock())
        _push_singly(writer, _EVENTS[:1])
        backup = RedisBackup(trial.redis)
        _push_singly(writer, _EVENTS[1:3])
        backup.restore()
        _push_singly(writer, _EVENTS[3:])
    trial.relay.close()
    check_stream(trial.redis, _EVENTS)


def _write_backlog(trial):
    with trial.connect() as client:
        writer = Writer(client, STREAM, clock=Clock())
        with trial.relay.armed():
            with trial.relay.paused():
                for event in _EVENTS:
                    writer.push(event)
            writer.flush(STALL_S)
    trial.relay.close()
    check_stream(trial.redis, _EVENTS)


def _push_singly(writer, events):
    """Each event becomes a batch of its own."""
    for event in events:
        writer.push(event)
        writer.flush(STALL_S)


def _add_entries(trial):
    STEPS[0].add_to(trial.redis)


def _start(trial):
    with trial.relay.armed():
        trial.collect([])
    trial.collect(STEPS[1:])
    trial.check_table()


def _open_windows(trial):
    trial.collect(STEPS[:2])


def _resume(trial):
    with trial.relay.armed():
        trial.collect(STEPS[2:3], retention=0)
    trial.collect(STEPS[3:])
    trial.check_table()


def _add_backlog(trial):
    trial.collect(STEPS[:1])
    for step in STEPS[1:]:
        step.add_to(trial.redis)


def _read_backlog(trial):
    with trial.relay.armed(containing=b"ahead_cursor"):
        trial.collect([])
    trial.check_table()


def _lose_rows(trial):
    trial.collect(STEPS[:1])
    backup = DatabaseBackup(trial.database)
    trial.collect(STEPS[1:3])
    backup.restore()


def _compute_again(trial):
    with trial.relay.armed():
        trial.collect([], retention=0)
    trial.collect(STEPS[3:])
    trial.check_table()


#: A writer appends six batches.
WRITE = Scenario("write", _write)
#: A writer appends one batch, and then five batches in one request.
WRITE_BACKLOG = Scenario("write-backlog", _write_backlog)
#: Redis loses the second and the third batch, as in a failover, and the writer sends them again.
RESEND = Scenario("resend", _write_with_loss)
#: A collector creates its tables and its first checkpoint.
FIRST_START = Scenario("first-start", _start, prepare=_add_entries)
#: A collector resumes with open windows, trims the stream, and closes some windows.
RESUME = Scenario("resume", _resume, prepare=_open_windows)
#: A collector reads several batches in one request. Only the scripts of such requests fail.
READ_BACKLOG = Scenario("read-backlog", _read_backlog, prepare=_add_backlog)
#: The database was restored from a backup. A collector must compute the lost rows again before it trims their entries.
GO_BACK = Scenario("go-back", _compute_again, prepare=_lose_rows)
