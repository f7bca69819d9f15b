"""Each request to Redis and PostgreSQL fails in turn, in each way, and the results must still be exact.

The relay causes one fault in each trial, and breaks a connection instead of waiting for the client's timeout. The sweep does not
cover standbys, Sentinel, clusters or SQLite.
"""

from itertools import count, product

import pytest

from flocktime.stream._table import postgresql_bulk, transactions
from tests.redis_streams.collecting import FAR, set_batch_entries, set_constants
from tests.redis_streams.sweep.backups import DatabaseBackup, RedisBackup
from tests.redis_streams.sweep.checks import check_log
from tests.redis_streams.sweep.faults import DISTINCT, REDIS, SIMILAR, UNANSWERED, Fault
from tests.redis_streams.sweep.programs import ASYNC_LOOP, FOLLOW, Program
from tests.redis_streams.sweep.scenarios import FIRST_START, GO_BACK, READ_BACKLOG, RESEND, RESUME, WRITE, WRITE_BACKLOG
from tests.redis_streams.sweep.trial import Trial

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

WRITERS = [WRITE, WRITE_BACKLOG, RESEND]
SCENARIOS = [*WRITERS, FIRST_START, RESUME, READ_BACKLOG, GO_BACK]
#: These scenarios have such small batches that their few events are a backlog.
BATCH_ENTRIES = {WRITE_BACKLOG: 1, READ_BACKLOG: 8}
PROGRAMS = [Program(style, retries) for style in (FOLLOW, ASYNC_LOOP) for retries in (False, True)]

CAMPAIGN = list(product(SCENARIOS, PROGRAMS, DISTINCT + SIMILAR))
DEFAULT = [
    *product(SCENARIOS, [Program(FOLLOW, retries=False)], DISTINCT),
    (WRITE, Program(FOLLOW, retries=True), Fault(REDIS, UNANSWERED)),
    (WRITE_BACKLOG, Program(FOLLOW, retries=True), Fault(REDIS, UNANSWERED)),
    (RESUME, Program(FOLLOW, retries=True), Fault(REDIS, UNANSWERED)),
    (RESUME, Program(ASYNC_LOOP, retries=False), Fault(REDIS, UNANSWERED)),
    (READ_BACKLOG, Program(ASYNC_LOOP, retries=True), Fault(REDIS, UNANSWERED)),
]


def pytest_generate_tests(metafunc):
    is_campaign = metafunc.config.getoption("--campaign")
    cases = [(*case, "looped") for case in (CAMPAIGN if is_campaign else DEFAULT) if is_meaningful(*case)]
    if is_campaign:
        cases += [(*case, "at_once") for case in DEFAULT if is_meaningful(*case) and case[0] not in WRITERS]
    names = [f"{scenario.name}-{program}-{fault}-{rows}" for scenario, program, fault, rows in cases]
    metafunc.parametrize(("scenario", "program", "fault", "rows"), cases, ids=names, indirect=["rows"])


@pytest.fixture(autouse=True)
def rows(request, monkeypatch):
    """The scenarios have so few rows that PostgreSQL stores them in a loop, unless the threshold is lowered."""
    if request.param == "at_once":
        monkeypatch.setattr(postgresql_bulk, "MANY_ROWS", 1)


def is_meaningful(scenario, program, fault):
    is_redis_failure = fault.server == REDIS and not fault.kills
    if program.retries and not is_redis_failure:  # The client's retries cannot change the outcome.
        return False
    if scenario in WRITERS:  # A writer has no style and no database, and a kill loses its buffer.
        return program.style == FOLLOW and is_redis_failure
    if scenario == READ_BACKLOG:
        return fault.server == REDIS
    if scenario == GO_BACK:  # Only follow notices that the database has gone back.
        return program.style == FOLLOW
    return True


@pytest.fixture
def run_trial(start_server, database, monkeypatch, caplog, scenario, program, fault):
    """Runs the scenario while the request with this number fails, and returns whether there was such a request."""
    server = start_server("--stream-node-max-entries", "1")  # Otherwise, a trim would keep all of these few entries.
    set_constants(monkeypatch.setattr, LEASE_S=0.02, SAVE_EVERY_S=3600, CHECK_S=3600, POLL_S=0, RETRY_S=0.01)
    if scenario in BATCH_ENTRIES:
        set_constants(monkeypatch.setattr, **FAR)
        set_batch_entries(monkeypatch.setattr, BATCH_ENTRIES[scenario])
    monkeypatch.setattr(transactions, "RETRY_S", 0.01)
    with Trial(server, database, program, fault) as faultless:
        scenario.prepare(faultless)
    backups = [RedisBackup(server.client), DatabaseBackup(database)]

    def run(number):
        for backup in backups:
            backup.restore()
        caplog.clear()
        try:
            with Trial(server, database, program, fault, number) as trial:
                scenario.run(trial)
            check_log(caplog.messages)
        except Exception as error:
            error.add_note(f"The failed request was number {number}")
            raise
        return trial.relay.has_failed

    return run


def test_any_request_can_fail(run_trial, record_property):
    """The first request fails, then the second, and so on, until the scenario needs no more requests. No result changes."""
    for number in count(1):
        try:
            has_failed = run_trial(number)
        except TimeoutError:  # The machine may have been busy, so a stall counts only if it repeats.
            has_failed = run_trial(number)
        if not has_failed:
            break
    record_property("trials", number - 1)
    assert number > 1, "no request has failed"
