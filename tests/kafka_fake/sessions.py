"""Sessions on a fake Kafka broker, and a model of their results that does not use flocktime's windows."""

import json
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import NamedTuple

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.kafka._plan import Plan
from flocktime.stream.kafka._running.limits import Limits
from tests.kafka_fake.messages import assigned

START_MS = 1_772_366_400_000
NO_COMMIT = (-1, "")


class Row(NamedTuple):
    user: object
    start_us: int
    end_us: int
    steps: tuple
    position: int


def row(pane):
    bounds = ((each - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1) for each in (pane.start, pane.end))
    return Row(pane.key, *bounds, tuple(pane.value["steps"]), pane.index)


def paths(gap=10, delay=2, lead=1, window=fs.Session, **options):
    stream = fs.Stream(time="at", max_delay=delay, max_lead=lead)
    return stream.window(window(gap), by="user", **options).agg(steps=fs.collect("step"))


def event(sent_s, at_s=None, user="a"):
    """An entry of a log: the timestamp of a message, and its records."""
    at_s = sent_s if at_s is None else at_s
    stamp = Timestamp((START_MS + 1000 * at_s) * 1000, 0)
    return START_MS + 1000 * sent_s, [{"at": stamp, "user": user, "step": at_s}]


def messages(log):
    def message(offset, ms, records):
        return SimpleNamespace(offset=lambda: offset, timestamp=lambda: (1, ms), value=lambda: records)

    return [message(offset, *entry) for offset, entry in enumerate(log)]


def resumed(query, log, commit=NO_COMMIT, low=0, limits=()):
    """The partition of a new member, if Kafka has deleted the messages before ``low``."""

    def offsets_at(times):
        return {number: next(at for at in range(low, len(log)) if log[at][0] >= ms) for number, ms in times.items()}

    topic = SimpleNamespace(name="t", id="id", describe=list, offsets_at=offsets_at)
    topic.ranges = lambda _: {0: (low, len(log))}
    stored = SimpleNamespace(partition=0, offset=commit[0], metadata=commit[1], error=None, leader_epoch=0)
    plan = Plan(query, json.loads, lambda message: message.value(), Limits.parse(limits))
    return assigned(plan, topic, SimpleNamespace(committed=lambda _: [stored]))


def last_commit(query, log):
    run = resumed(query, log)._windows
    *_, point = run.outcomes(messages(log))
    return len(log), str(run.metadata(point, "id"))


def model(log, gap, delay, lead, max_ms):
    """The rows of the closed sessions, and the rejected records as ``(offset, reason)``."""
    gap, delay, lead = (round(seconds * 1e6) for seconds in (gap, delay, lead))
    clock, live, closed, rejected = 0, [], set(), []
    for offset, (ms, records) in enumerate(log):
        if ms <= max_ms:
            clock = max(clock, ms * 1000)
        for session in [each for each in live if each.end_us + delay <= clock]:
            live.remove(session)
            closed.add(session._replace(steps=tuple(step for _, step in sorted(session.steps)), position=offset + 1))
        for record in records:
            if not record:
                rejected.append((offset, "bad"))
                continue
            us, user = record["at"].physical_us, record["user"]
            near = [each for each in live if each.user == user and each.start_us - gap < us < each.end_us]
            if us > clock + lead:
                rejected.append((offset, "future"))
            elif not near and us + gap + delay <= clock:
                rejected.append((offset, "late"))
            else:
                steps = [(record["at"], record["step"]), *(step for each in near for step in each.steps)]
                times = [stamp.physical_us for stamp, _ in steps]
                live = [each for each in live if each not in near] + [Row(user, min(times), max(times) + gap, steps, 0)]
    return closed, rejected


def random_log(random, skew_ms):
    """Messages with up to three records, from skewed clocks in up to two epochs. The key "bot" never pauses."""
    grid, users, epochs = random.choice([1, 500, 1_000_000]), random.randint(1, 5), random.randint(1, 2)
    log, ms, has_bot = [], START_MS, random.random() < 0.2
    for offset in range(40):
        ms += random.choice([0, 250, 500] if has_bot else [0, 0, 1, 500, 500, 1000, 1000, 2000, 6000])
        records = []
        for number in range(random.choice([0, 1, 1, 1, 3])):
            us = ms * 1000 + random.choice([0, random.randint(-12_000_000, 7_000_000)]) // grid * grid
            stamp = Timestamp(us, random.randrange(3), node=random.randrange(3), epoch=random.randrange(epochs))
            record = {"at": stamp, "user": random.randrange(users), "step": 3 * offset + number}
            records.append({} if random.random() < 0.03 else record)
        if has_bot:
            records.append({"at": Timestamp(ms * 1000, 0), "user": "bot", "step": offset})
        log.append((ms - random.randint(0, skew_ms), records))
    return [*log, (ms + 100_000, [])]
