"""A random history of a stream, in which an old and a new query run, and the source and the collectors suffer faults."""

from random import Random
from string import ascii_lowercase
from typing import NamedTuple

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream import kafka, redis
from flocktime.stream._table.transactions import Transactions
from tests.compare.model import ZONE, Event, Rules
from tests.compare.sources import Kafka, Redis
from tests.kafka_fake.cluster import START_MS

#: How many of each unit a millisecond has.
PER_MS = {"s": 0.001, "ms": 1, "us": 1000}
DAY_MS = 86_400_000


class Killed(BaseException):
    pass


class Loss(NamedTuple):
    """Events of one partition that the source has destroyed."""

    events: list[Event]
    time: int
    #: The arrival time up to which the old collector had certainly read and stored the partition by then.
    old_read_until: int


class History:
    """Durations are drawn in *ticks*. A tick is a second, or a 60th of a day for calendar windows.

    In a *busy* history, so many keys have sessions that a common cut is rare.

    Attributes:
        features: The names of the things that have happened in this history.
    """

    def __init__(self, seed, database, monkeypatch, *, is_busy=False):
        self.random = random = Random(seed)
        self._database = database
        kind = random.choice(["tumbling", "tumbling", "sliding", "calendar", "session", "session"])
        if is_busy:
            kind = "session"
        self._users = ascii_lowercase if is_busy else "abc"
        self._longest_pause = 5 if is_busy else 14
        self.tick = DAY_MS // 60 if kind == "calendar" else 1000
        self.now = START_MS + 15 * DAY_MS + random.randrange(60 * self.tick)  # Summer time begins 13 days later.
        self.unit = random.choice([None, None, None, *PER_MS]) if kind != "calendar" else None
        self.rules = self._random_rules(kind)
        if is_busy and random.random() < 0.7:  # The usual change only removes events.
            self.rules["old"] = self.rules["old"]._replace(omits=0)
            self.rules["new"] = self.rules["old"]._replace(omits=random.choice([2, 3]))
        self.events = []
        self.losses = []
        self.is_redis = random.random() < 0.5
        partitions = 1 if self.is_redis else random.randint(1, 3)
        if self.is_redis:
            self.source = Redis(self, monkeypatch)
        else:
            self.source = Kafka(self, monkeypatch, partitions, skew_ms=random.randint(-20_000, 20_000))
        self._active = list(range(min(partitions, 2)))
        self._skews = {user: random.randint(-3 * self.tick, 3 * self.tick) for user in self._users}
        self._old_read_until = [0] * partitions
        self._commits_left = None
        self._live_polls = 0
        self.features = {kind, "Redis" if self.is_redis else "Kafka"}
        self._note("a unit", self.unit)
        self._note("an unused partition", partitions == 3)
        self._patch_commits(monkeypatch)

    def _random_rules(self, kind):
        choice = self.random.choice
        sizes = {"session": [15, 25, 40], "tumbling": [20, 30, 60], "sliding": [60, 90], "calendar": [60]}[kind]

        def draw():
            size = choice(sizes)
            step = choice([15, 30]) if kind == "sliding" else size
            durations = size, step, choice([0, 4, 10]), choice([1, 5, 20]), choice([0, 0, 15, 70])
            return Rules(kind, *(self.tick * each for each in durations), omits=choice([0, 3, 7]))

        old = draw()
        return {"old": old, "new": choice([draw(), old._replace(omits=5)])}

    def _note(self, feature, has_happened=True):
        if has_happened:
            self.features.add(feature)

    # The events.

    def flow(self, ticks):
        """Let time pass, while events arrive."""
        random = self.random
        end = self.now + ticks * self.tick
        while self.now < end:
            self.now += random.choice([1, self.tick, random.randrange(self._longest_pause * self.tick)]) + 1
            partition = random.choice(self._active)
            user = random.choice(self._users)
            delay = random.choice([0, 0, 0, 0, random.randint(-25 * self.tick, 100 * self.tick)])
            at = self.now + self._skews[user] - delay
            if self.unit == "s" or random.random() < 0.2:  # Some events fall exactly on the bound of a window.
                at -= at % (5 * self.tick)
            epoch = 0 if self.unit else random.choice([0, 0, 0, 1])
            self._send(Event(len(self.events) + 1, partition, f"{user}{partition}", at, self.now, epoch))

    def _send(self, event):
        self.events.append(event)
        self._note("another epoch", event.epoch)
        at = round(event.at * PER_MS[self.unit]) if self.unit else str(Timestamp(1000 * event.at, epoch=event.epoch))
        self.source.send(event, {"at": at, "id": event.id, "user": event.user})

    def at_poll(self):
        if self._live_polls:
            self._live_polls -= 1
            self.flow(8)

    # The collectors.

    def follow(self, name, *, live_polls=0, commits=None):
        """Run a collector until it has caught up, or kill it after some ``commits``. Events arrive during ``live_polls``."""
        self._live_polls = live_polls
        self._commits_left = commits
        try:
            if not self._run(name):
                self._note("a reset after RecordsDeleted")
                self.source.reset(name)
                if not self._run(name):
                    self._give_up(name)
        except Killed:
            self._note(f"a kill of the {name} collector")

    def _run(self, name):
        now = self.now
        arrivals = [log[-1].arrival if log else 0 for log in self.source.logs]
        try:
            with fs.Table(self._database.url, name) as table:
                table.follow(self.source.results(name, self._query(self.rules[name])))
        except (redis.RecordsDeleted, kafka.RecordsDeleted):
            return False
        if name == "old":
            reached = [now] if self.is_redis else arrivals
            self._old_read_until = list(map(max, self._old_read_until, reached))
        return True

    def _give_up(self, name):
        """A table refuses a recreated topic. The old table then stays as it is, and the new query starts again."""
        if name == "new":
            self._database.sql("DROP TABLE new")
            for table in "flocktime_progress", "flocktime_checkpoints":
                self._database.sql(f"DELETE FROM {table} WHERE table_name = 'new'")
            self.source.reset(name)
            assert self._run(name)

    def _query(self, rules):
        if rules.kind == "calendar":
            window = fs.Tumbling("day", zone=ZONE.key)
        elif rules.kind == "sliding":
            window = fs.Sliding(rules.size / 1000, rules.step / 1000)
        else:
            window = {"tumbling": fs.Tumbling, "session": fs.Session}[rules.kind](rules.size / 1000)
        stream = fs.Stream(time="at", unit=self.unit, max_delay=rules.delay / 1000, max_lead=rules.lead / 1000)
        stream = stream.filter(lambda record: rules.wants(record["id"]))
        return stream.window(window, by="user", lateness=rules.lateness / 1000).agg(n=fs.count(), ids=fs.sum("id"))

    def raise_if_killed(self):
        if self._commits_left is not None and self._commits_left <= 0:
            raise Killed

    def _patch_commits(self, monkeypatch):
        """A killed collector stores nothing more, even while its stack unwinds."""
        commit = Transactions.commit

        def commit_unless_killed(*arguments, **options):
            self.raise_if_killed()
            commit(*arguments, **options)
            if self._commits_left is not None:
                self._commits_left -= 1

        monkeypatch.setattr(Transactions, "commit", commit_unless_killed)

    # The course of a history.

    def step(self, names):
        """Let events arrive, and let most collectors run for a while."""
        random = self.random
        self.flow(random.randint(10, 70))
        if len(self.source.logs) > 1 and random.random() < 0.25:
            self._active = random.choice([[0], [0, 1]])
            self._note("an idle partition", self._active == [0])
        for name in random.sample(names, len(names)):
            if random.random() < 0.75:
                self.follow(name, live_polls=random.randrange(4), commits=random.choice([None, None, 1, 2, 4]))

    def stop_new_collector(self):
        """Let only the old collector run, for less than a minute unless the windows are days."""
        self._note("a stopped collector")
        self.follow("new")
        self.flow(self.random.randint(5, 45))
        self.follow("old")

    def fault(self, names):
        faults = [self._trim, self._trim, self._delete, self._empty]
        if self.is_redis:
            faults.append(lambda: self._fail_over(names))
        self.random.choice(faults)()

    def _trim(self):
        for number in range(len(self.source.logs)):
            self._delete_until(number, self.random.randint(0, max(self.source.unneeded(number), 0)), "trimming")

    def _delete(self):
        self.flow(self.random.randint(0, 60))
        number = self.random.choice(self._active)
        count = len(self.source.logs[number]) - self.random.randrange(8)
        self._delete_until(number, count, "deleted messages")

    def _delete_until(self, number, count, feature):
        oldest = self.source.oldest[number]
        if count > oldest:
            self._lose(number, self.source.logs[number][oldest:count], feature)
            self.source.oldest[number] = count

    def _empty(self):
        self.flow(self.random.randint(0, 30))
        for number, log in enumerate(self.source.logs):
            self._lose(number, log[:], "an emptied Redis" if self.is_redis else "a recreated topic")
        self.source.empty()

    def _fail_over(self, names):
        """One collector reads the writes that are lost. Otherwise nothing could tell that they were ever sent."""
        replica = self.source.replica()
        replicated = len(self.source.logs[0])
        self.flow(self.random.randint(5, 60))
        self.follow(self.random.choice(names))
        self.flow(self.random.choice([0, 30]))
        self._lose(0, self.source.logs[0][replicated:], "a failover")
        self.source.promote(replica)

    def _lose(self, number, events, feature):
        if events:
            self._note(feature)
            self.losses.append(Loss(events, self.now, self._old_read_until[number]))

    def finish(self, name):
        """Let a collector close all its windows."""
        self.now += 400 * self.tick
        self.follow(name)
