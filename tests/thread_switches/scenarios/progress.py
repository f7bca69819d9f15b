"""Threads that wait for a position of a ``Progress``, while other threads apply or read that position."""

import queue
from contextlib import suppress
from itertools import product

from flocktime.order import CausalBuffer, NotApplied, Progress, VersionVector
from tests.thread_switches.world import LONG_S, PATIENT_S, SHORT_S, Scenario, World, cancelled


def scenarios():
    for name, wait in product(["log", "lane"], ["wait", "wait_async"]):
        for script in f"{wait} advance", f"advance {wait}":
            yield Scenario(Waits, name, script)
            yield Scenario(Causal, f"causal {name}", script)
        for script in f"{wait} apply", f"apply {wait}":
            yield Scenario(Causal, f"causal {name}", script)
    yield Scenario(Waits, "log", "advance advance_more")
    for race in "look deliver", "deliver look", "deliver advance_more":
        yield Scenario(Causal, "causal log", f"advance | {race}")
    yield Scenario(Causal, "causal log", "apply advance_more")
    for script in "wait advance", "wait wait store", "wait_timeout ... wait store":
        yield Scenario(Reads, "failing", script)
    yield Scenario(Reads, "async", "wait_cancelled wait_async store")
    yield Scenario(Recovery, "recovering", "recover look")


class Waits(World):
    """Threads wait for position 1 of a log or a ``lane``. Every script makes that position available."""

    files = ("order/",)

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.log = "a#1" if "lane" in setting else "a"
        self.past = VersionVector({self.log: 1})
        self.progress = Progress()
        self.position = 0
        self.is_applied = False

    def wait(self, timeout=LONG_S):
        self.progress.wait_until(self.past, timeout)
        assert self.position, "the wait ended early"

    async def wait_async(self):
        await self.progress.wait_until_async(self.past, LONG_S)
        assert self.position, "the wait ended early"

    def wait_cancelled(self):
        return cancelled(self.wait_async())

    def wait_timeout(self, timeout=SHORT_S):
        was_applied = self.is_applied
        try:
            self.wait(timeout)
        except NotApplied:
            assert not was_applied, "an applied position is missing"

    def look(self):
        self.wait_timeout(0)

    def store(self, position=1):
        self.position = max(self.position, position)

    def advance(self, position=1):
        self.store(position)
        self.progress.advance("a", position)
        self.is_applied = True

    def advance_more(self):
        self.advance(2)

    def check(self):
        self.join()
        assert not self.progress.missing(VersionVector({"a": self.position})), "a position is lost"


class Causal(Waits):
    """The progress belongs to a ``CausalBuffer``, which holds an answer until the position is applied."""

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.buffer = CausalBuffer(max_wait=LONG_S)
        self.buffer.push("answer", "b", 1, after=self.past)
        self.progress = self.buffer.progress
        self.delivered = []

    def apply(self):
        self.store()
        self.buffer.push("question", self.log, 1)
        self.deliver()

    def deliver(self):
        while delivery := self.buffer.pop():
            self.delivered.append(delivery.message)
            self.buffer.done(delivery)

    def check(self):
        self.join()
        self.deliver()
        # The question is a duplicate if ``advance`` has already covered its position.
        assert sorted(self.delivered) in (["answer"], ["answer", "question"]), "a message is lost or duplicated"
        super().check()


class Reads(Waits):
    """The progress polls the position. With ``failing``, each read fails until the position is stored."""

    patience_s = PATIENT_S

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.progress = Progress(read=self._read_async if "async" in setting else self._read)

    def _read(self, log):
        if "failing" in self.setting and not self.position:
            raise OSError("the database is down")
        return self.position

    async def _read_async(self, log):
        return self._read(log)


class Recovery(World):
    """A read fails once. The next read blocks, and then succeeds with a position that is still too small."""

    files = ("order/_progress",)
    patience_s = PATIENT_S

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.reads = 0
        self.answers = queue.SimpleQueue()
        self.progress = Progress(read=self._read)
        run.start(self.wait)
        self.expect(lambda: self.reads > 1, "the read is not repeated")

    def _read(self, log):
        self.reads += 1
        if self.reads == 1:
            raise OSError("the database is down")
        return self.answers.get()

    def wait(self, timeout=LONG_S):
        self.progress.wait_until(VersionVector({"a": 2}), timeout)

    def recover(self):
        self.answers.put(0)

    def look(self):
        with suppress(NotApplied):
            self.wait(timeout=0)

    def check(self):
        self.answers.put(2)
        self.join()
