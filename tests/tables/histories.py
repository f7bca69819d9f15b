"""Random queries and logs, with their right rows. The model does not use flocktime's windows."""

import json
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from random import Random

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.kafka._running.output import CommitPoint
from tests.kafka_fake import sessions as kafka


def is_wanted(record):
    return record["step"] % 7 != 0


class History:
    """A random query, and a log from skewed clocks."""

    def __init__(self, seed):
        print(f"history {seed}")
        self.random = random = Random(seed)
        self.gap = random.choice([1, 2, 5])
        self.delay = random.choice([0, 1, 4])
        self.lead = random.choice([0, 1, 6])
        self.lateness = random.choice([0, 3, 8, 13])
        self.late = (
            random.choice([fs.Count(1), fs.Count(3), fs.Every(1), fs.Every(4)]) if self.lateness else fs.Count(1)
        )
        self.window = random.choice(
            [fs.Session(self.gap)] * 5 + [fs.Tumbling(self.gap), fs.Sliding(2 * self.gap, self.gap)]
        )
        self.log = kafka.random_log(random, 0)

    def query(self, early=None):
        stream = fs.Stream(time="at", max_delay=self.delay, max_lead=self.lead).filter(is_wanted)
        windowed = stream.window(self.window, by="user", lateness=self.lateness, late=self.late, early=early)
        return windowed.agg(steps=fs.collect("step"))

    def right_rows(self):
        log = [(ms, [each for each in records if each and is_wanted(each)]) for ms, records in self.log]
        kept_s = self.delay + self.lateness
        if isinstance(self.window, fs.Session):
            end_ms = log[-1][0] + 10**6
            closed, _ = kafka.model([*log, (end_ms, [])], self.gap, kept_s, self.lead, end_ms)
            return sorted((str(row.user), row.start_us, row.end_us, row.steps) for row in closed)
        windows, every, size = defaultdict(list), self.gap * 10**6, self.window.size * 10**6
        for ms, records in log:
            for record in records:
                us = record["at"].physical_us
                for start in range(us // every * every, us - size, -every):
                    if us - self.lead * 10**6 <= ms * 1000 < start + size + kept_s * 10**6:
                        windows[str(record["user"]), start, start + size].append((record["at"], record["step"]))
        return sorted((*window, tuple(step for _, step in sorted(steps))) for window, steps in windows.items())

    def late_and_bad(self):
        """The numbers of asides in an undisturbed run."""
        outcomes = kafka.resumed(self.query(), self.log).feed(kafka.messages(self.log))
        reasons = [each.reason for each in outcomes if isinstance(each, fs.Aside)]
        return reasons.count("late"), len(reasons) - reasons.count("late")

    def on_kafka(self, log, commit, max_batch):
        """The panes of a member, and its possible commits, each with the number of panes before it."""
        partition, messages, output = kafka.resumed(self.query(), log, commit), kafka.messages(log), []
        while partition.position < len(log):
            output += partition._feed(messages[partition.position :][: self.random.randint(1, max_batch)])
            if partition.position >= partition.ready and self.random.random() < 0.3:
                output += partition.silent(partition.clock + self.random.randrange(20_000))
        panes, commits = [], {}
        for each in output + partition.silent(partition.clock + 10**6):
            if isinstance(each, fs.Pane):
                panes.append(each)
            elif isinstance(each, CommitPoint) and each.position > commit[0]:
                commits.setdefault((each.position, str(partition._windows.metadata(each, "id"))), len(panes))
        return panes, list(commits.items())

    def feed(self, run, entries):
        """The panes of a run that ticks at random, as a collector on Redis does."""
        output = []
        for ms, records in entries:
            output += run.tick(Timestamp(1000 * (ms - self.random.choice([0, 300, 9000]))))
            output += run.feed([(Timestamp(1000 * ms), record) for record in records])
        return [each for each in output if isinstance(each, fs.Pane)]

    def interleaved(self, *owners):
        """An owner is its panes, and how many it has acknowledged. It writes some more, even after its successor has begun."""
        written, stale = [], []
        for panes, acknowledged in owners:
            own = acknowledged + self.random.choice([0, 1, 9])
            for pane in panes[:own]:
                written.append(pane)
                written += [each.pop(0) for each in stale if each and self.random.random() < 0.1]
            stale.append(panes[own:][: self.random.choice([0, 1, 3, 10])])
        return written + [pane for each in stale for pane in each]


def random_histories(database, rng, campaign):
    count = {"sqlite": 6, "postgresql": 2}[database.kind] * (15 if campaign else 1)
    return (History(rng.getrandbits(32)) for _ in range(count))


def us(time):
    return (datetime.fromisoformat(str(time)) - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1)


def stored_rows(database):
    rows = database.sql("SELECT key, window_start, window_end, CAST(value AS text) FROM results")
    return sorted((key, us(start), us(end), tuple(json.loads(value)["steps"])) for key, start, end, value in rows)
