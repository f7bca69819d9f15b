"""A ``CausalBuffer`` beside a slow and exact model, through any sequence of arrivals, delays, crashes and restarts."""

from __future__ import annotations

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from flocktime.order import CausalBuffer, CausalBufferFull, Delivery, VersionVector
from flocktime.order._causal import buffer as causal_buffer
from flocktime.order._causal import held
from tests.machines import run_machine
from tests.order.causal_oracle import Message, Oracle
from tests.reach import sometimes

#: ``lost`` never arrives.
NAMES = ["a", "b", "c#0", "c#1", "c#", "lost"]
MAX_WAIT = 30.0
DEADLINE = 120 * MAX_WAIT
FALSE_CLAIMS = [{"a": 2**60}, {"c#0": 2**60}, {"c": 2**60}, {"lost": 3}, {"b#1": 5}]
CRASHES = st.sampled_from([False, False, False, False, True])


class ConsumerAgainstOracle(RuleBasedStateMachine):
    """A consumer that saves each message's position with its effects, and continues from there after a crash."""

    @initialize(data=st.data(), max_items=st.sampled_from([4, 10, 1000]))
    def begin(self, data: st.DataObject, max_items: int) -> None:
        self.max_items = max_items
        self.sent: dict[str, list[Message]] = {"a": [], "b": [], "c": [], "lost": []}
        self.saved: set[Message] = set()
        self.rows: dict[str, int] = {}
        self.now = 1000.0
        for name in data.draw(st.lists(st.sampled_from(NAMES), min_size=5, max_size=20)):
            self.send(data, name, 0)
        self.start()

    def start(self) -> None:
        """Start the consumer from the saved rows. Each log continues behind its own row."""
        self.buffer = CausalBuffer(applied=VersionVector(self.rows), max_wait=MAX_WAIT, max_items=self.max_items)
        self.oracle = Oracle(dict(self.rows))
        self.pushed_at: dict[Message, float] = {}
        self.handled: list[tuple[Delivery, Message]] = []
        #: The logs that have advanced since the last ``pop``, when the others last did, and the logs with a refused message.
        self.moved: set[str] = set()
        self.moved_at: dict[str, float] = {}
        self.paused: set[str] = set()
        #: The lanes that kept at least two messages after their latest ``done``.
        self.lagging: set[str] = set()
        self.next = {
            log: sum(each.position <= self.rows.get(log, 0) for each in messages) for log, messages in self.sent.items()
        }

    @rule(data=st.data(), name=st.sampled_from(NAMES), skipped=st.sampled_from([0, 1, 5]))
    def send_more(self, data: st.DataObject, name: str, skipped: int) -> None:
        """A log may skip numbers."""
        self.send(data, name, skipped)

    def send(self, data: st.DataObject, name: str, skipped: int) -> None:
        """Somewhere, a message is sent because of earlier ones, or claims to be."""
        earlier = [each for messages in self.sent.values() for each in messages]
        causes = data.draw(st.lists(st.sampled_from(earlier), max_size=2)) if earlier else []
        after = VersionVector(data.draw(st.sampled_from([{}, {}, {}, {}, {}, *FALSE_CLAIMS])))
        for cause in causes:
            whole_log = data.draw(st.sampled_from([False, False, True]))
            after |= cause.after | VersionVector({cause.log if whole_log else cause.name: cause.position})
        self.append(name, skipped, after)

    def append(self, name: str, skipped: int, after: VersionVector) -> None:
        """Add a message to the end of its log."""
        messages = self.sent[name.split("#")[0]]
        position = 1 + skipped + (messages[-1].position if messages else 0)
        messages.append(Message(name, position, after))

    @rule(data=st.data(), logs=st.lists(st.sampled_from("abc"), min_size=3, max_size=8))
    def work(self, data: st.DataObject, logs: list[str]) -> None:
        """Messages arrive, and some are applied. Single rules hardly ever get that far before the next crash."""
        for log in logs:
            self.arrive(log)
            self.pop()
            if data.draw(st.booleans()):
                self.apply(data, crash=data.draw(CRASHES))

    @rule(data=st.data(), name=st.sampled_from(["a", "b", "c#0"]), crash=st.booleans())
    def lag(self, data: st.DataObject, name: str, crash: bool) -> None:
        """The consumer lags behind a lane: three messages arrive, one is applied, a fourth arrives, and the second is applied."""
        self.catch_up()  # Otherwise, an earlier message would nearly always block the lane.
        self.start()
        log = name.split("#")[0]
        for _ in range(4):
            self.append(name, 0, VersionVector())
        for _ in self.sent[log][self.next[log] : -1]:
            self.arrive(log)
        self.pop()
        self.apply(data, crash=False)
        self.arrive(log)
        self.pop()
        self.apply(data, crash)

    @rule(log=st.sampled_from("abc"))
    def arrive(self, log: str) -> None:
        """The next message of a log arrives."""
        if self.next[log] == len(self.sent[log]):
            return
        message = self.sent[log][self.next[log]]
        before = self.buffer.stats()
        self.moved.add(log)
        try:
            result = self.buffer.push(message, message.name, message.position, after=message.after, now=self.now)
        except CausalBufferFull as refusal:
            assert refusal.message == message
            after = self.buffer.stats()
            assert (after.ready, after.held, after.refused) == (before.ready, before.held, before.refused + 1)
            assert before.ready >= self.max_items or before.held >= self.max_items // 2
            self.paused.add(log)
            if not self.oracle.open(log):  # Even a refused message shows that the skipped positions are empty.
                self.oracle.passed[log] = message.position - 1
            return
        self.paused.discard(log)
        self.next[log] += 1
        if message.position <= max(self.oracle.restored.get(name, 0) for name in (message.name, message.log)):
            assert result == "duplicate"
            self.oracle.passed[log] = message.position
            return
        self.oracle.arrived.append(message)
        self.pushed_at[message] = self.now
        sometimes(message.name in self.lagging, "a push to a lane that has kept two messages after a done")
        assert result == ("ready" if self.oracle.is_free(message) else "held")

    @rule(log=st.sampled_from("abc"), data=st.data())
    def arrive_again(self, log: str, data: st.DataObject) -> None:
        """A message that has arrived before changes nothing, whether it is held, being handled or applied."""
        if self.next[log]:
            message = self.sent[log][data.draw(st.integers(0, self.next[log] - 1))]
            applied = self.buffer.applied
            assert self.buffer.push(message, message.name, message.position, after=message.after) == "duplicate"
            assert self.buffer.applied == applied

    @rule()
    def pop(self) -> None:
        """A delivery comes after its dependencies, or names those that are missing."""
        free = [each for each in self.oracle.arrived if each not in self.oracle.done and self.oracle.is_free(each)]
        free = [each for each in free if each not in [message for _, message in self.handled]]
        delivery = self.buffer.pop(self.now)
        self.moved_at |= dict.fromkeys(self.moved | self.paused, self.now)
        self.moved = set()
        if delivery is None:
            assert free == []
            waiting = {each: at for each, at in self.pushed_at.items() if each not in self.oracle.done}
            if not self.handled and not any(map(self.waits_for_a_backlog, waiting)):
                assert all(self.now < at + MAX_WAIT for at in waiting.values())
            return
        message: Message = delivery.message
        assert (delivery.log, delivery.position) == (message.name, message.position)
        assert delivery.past == message.after | VersionVector({message.name: message.position})
        assert message not in self.saved, "delivered twice"
        sometimes(delivery.missing, "a delivery with missing dependencies")
        if delivery.missing:
            assert delivery.missing.items() <= message.after.items()
            assert self.now >= min(self.pushed_at[each] for each in self.oracle.arrived) + MAX_WAIT
            self.oracle.given_up.add(message)
        assert message in free or delivery.missing
        for each in self.messages_before(message):
            assert each in self.saved or any(each.is_covered(*item) for item in delivery.missing.items()), each
        self.handled.append((delivery, message))

    def waits_for_a_backlog(self, message: Message) -> bool:
        """Whether the log of a dependency has advanced lately, and the message has not reached its deadline."""
        logs = [name.split("#")[0] for name in self.oracle.unmet(message)]
        is_advancing = any(self.now < self.moved_at.get(log, 0.0) + MAX_WAIT for log in logs)
        return is_advancing and self.now < self.pushed_at[message] + DEADLINE

    def messages_before(self, message: Message) -> list[Message]:
        """Every message of the consumed logs on which this one depends, and the earlier ones of its lane."""
        return [
            each
            for log in "abc"
            for each in self.sent[log]
            if (each.name == message.name and each.position < message.position)
            or any(each.is_covered(*item) and message.needs(*item) for item in message.after.items())
        ]

    @rule(data=st.data(), crash=CRASHES)
    def apply(self, data: st.DataObject, crash: bool) -> None:
        """Save the effects of a message together with its position. Then the buffer hears of it, or the process crashes."""
        sometimes(self.handled and not crash, "a message is done")
        sometimes(self.handled and crash, "a crash between saving a message and done")
        if not self.handled:
            return
        delivery, message = self.handled.pop(data.draw(st.integers(0, len(self.handled) - 1)))
        self.saved.add(message)
        self.rows[message.name] = message.position
        if crash:
            self.start()
            return
        self.buffer.done(delivery)
        self.oracle.done.add(message)
        self.moved.add(message.log)
        kept = [each for each in self.oracle.arrived if each.name == message.name and each not in self.oracle.done]
        if len(kept) >= 2:
            self.lagging.add(message.name)
        else:
            self.lagging.discard(message.name)

    @rule()
    def save_logs(self) -> None:
        """Save the positions of the logs themselves, and forget lanes that they have passed."""
        applied = self.buffer.applied
        self.rows |= {log: applied[log] for log in "abc" if log in applied}
        self.rows = dict(VersionVector(self.rows))

    @rule(seconds=st.sampled_from([1.0, 10.0, MAX_WAIT, 100.0]))
    def wait(self, seconds: float) -> None:
        """Time passes."""
        self.now += seconds

    @rule()
    def crash(self) -> None:
        """Messages that were not saved come again."""
        self.start()

    @invariant()
    def positions_agree(self) -> None:
        """The buffer has applied what the model says, and never a message that is not saved."""
        if not hasattr(self, "buffer"):
            return
        applied = self.buffer.applied
        for name in ("a", "b", "c"):
            assert applied.get(name, 0) == self.oracle.reached(name)
        for lane in ("c#0", "c#1", "c#"):
            assert max(applied.get(lane, 0), applied.get("c", 0)) == self.oracle.reached(lane)
        for log in "abc":
            assert all(each in self.saved for each in self.sent[log] if each.position <= applied.get(log, 0))

    def teardown(self) -> None:
        """In the end every message is delivered once, whatever is missing."""
        if hasattr(self, "buffer"):
            self.catch_up()

    def catch_up(self) -> None:
        """Restart, and apply all messages that have been sent."""
        self.start()
        while len(self.saved) < sum(len(self.sent[log]) for log in "abc"):
            before = len(self.saved)
            for log in "abc":
                for _ in self.sent[log]:
                    self.arrive(log)
            self.now += DEADLINE
            self.pop()
            while self.handled or (self.buffer.due or self.now + 1) <= self.now:
                for delivery, message in self.handled:
                    self.saved.add(message)
                    self.rows[message.name] = message.position
                    self.buffer.done(delivery)
                    self.oracle.done.add(message)
                self.handled = []
                self.pop()
            assert len(self.saved) > before


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """What usually happens after a thousand messages happens after a few."""
    monkeypatch.setattr(held, "SWEEP", 2)
    monkeypatch.setattr(causal_buffer, "MOST_EXAMINED", 1)


def test_the_buffer_agrees_with_the_oracle() -> None:
    """Each message is delivered once, after its dependencies or with the names of those that are missing."""
    run_machine(ConsumerAgainstOracle, steps=40)
