"""A broker, a consumer with any number of parallel handlers, and its database.

The world uses only the buffer's public API, and judges nothing. A step returns what the consumer has observed, if anything.
"""

from typing import NamedTuple

from flocktime.order import CausalBuffer, CausalBufferFull, Delivery, VersionVector
from tests.order.causal_explorer.scenarios import MAX_BACKLOG_WAIT, SIZE, has_true_dependencies, log_of, parse

#: Each pushed object contains this text, so that a search of the buffer's memory can find it.
PAYLOAD = "payload"


class Pushed(NamedTuple):
    name: str
    former_state: str
    #: The result of ``push``, or "full" for ``CausalBufferFull``, or "error" for ``ValueError``.
    result: str
    #: The message of the same log that the buffer had rejected before, if any.
    rejected: str | None


class Misnumbered(NamedTuple):
    #: Whether ``push`` raised ``ValueError``.
    is_refused: bool


class Delivered(NamedTuple):
    name: str
    former_state: str
    delivery: Delivery


class Drained:
    """``pop`` has returned ``None``."""


class Stalled:
    """With ``max_wait=None``, the consumer has nothing to do, although messages are left."""


class Waited(NamedTuple):
    due: float | None
    #: What ``pop`` returned shortly before ``due``.
    early: Delivery | None
    #: Whether the consumer had nothing else to do.
    was_idle: bool = False


class World:
    """One state of a schedule. A message is identified by its name, such as "a#x=1"."""

    def __init__(self, history, condition):
        self.history = history
        self.condition = condition
        self.allowed = list(condition.disturbances)
        #: The positions in the database.
        self.rows = {}
        #: Each message is unread, withheld, pushed, handling, stored, or gone (deleted, skipped, or refused with ValueError).
        self.state = dict.fromkeys(self.messages, "unread")
        self.restart()

    @property
    def messages(self):
        return parse(self.history)

    def those(self, *states):
        return [name for name, state in self.state.items() if state in states]

    def open_causes(self, effect):
        """Return the messages that ``effect`` depends on, and that the consumer has yet to finish."""
        after = self.messages[effect].after
        unfinished = self.those("unread", "withheld", "pushed", "handling")
        return [name for name in unfinished if name != effect and self.messages[name].is_within(after)]

    def moves(self):
        """Return the steps that can come next. Each step is the name of a method, followed by its arguments."""
        arriving = [queue[0] for queue in self.queues.values() if queue] + self.those("withheld")
        moves = [("push", name) for name in arriving if self.messages[name].log not in self.paused]
        moves += [("finish", name) for name in self.handling]
        if not self.is_drained:
            moves.append(("pop",))
        if moves:
            return moves + [move for move in self._disturbances() if move[0] in self.allowed]
        if self.condition.max_wait is None:
            return [("stall",)] if self.those("unread", "pushed") and not self.is_stalled else []
        return [("sleep",)] if self.those("unread", "withheld", "pushed") else []

    def _disturbances(self):
        yield ("restart",)
        yield ("save",)
        if self.is_drained and self.buffer.due is not None:
            yield ("timeout",)
        for name in self.those("pushed", "handling", "stored"):
            yield "duplicate", name
            for lane in self._other_lanes(name):
                yield "misnumber", name, lane
        for name in self.those("pushed", "handling"):
            yield "announce", name
        for head, *rest in filter(None, self.queues.values()):
            yield "skip", head
            if "#" in head:
                yield "skip_in_lane", head
            if rest and head in self.rejected.values():
                yield "overtake", rest[0]
            elif rest and self.state[head] == "unread":
                yield "withhold", head
                yield "delete", head

    def _other_lanes(self, name):
        own = self.messages[name]
        return sorted({other.lane for other in self.messages.values() if other.log == own.log} - {own.lane})

    def step(self, method, *arguments):
        if method in self.allowed:
            self.allowed.remove(method)
        self.is_drained = False
        return getattr(self, method)(*arguments)

    # The methods below are the consumer's ordinary steps.

    def push(self, name):
        """Push a log's next message. After a rejection, pause the log, and later push the same message again."""
        log = self.messages[name].log
        name = self.rejected.get(log, name)
        pushed = self._offer(name)
        if pushed.result == "full":
            self.paused.add(log)
            self.rejected[log] = name
            return pushed
        self.rejected.pop(log, None)
        if name in self.queues[log]:
            self.queues[log].remove(name)
        if pushed.result == "error":
            self.state[name] = "gone"
        elif pushed.result != "duplicate":
            self.state[name] = "pushed"
        return pushed

    def _offer(self, name):
        log, lane, position, after = self.messages[name]
        try:
            result = self.buffer.push((PAYLOAD, name), lane, position, after=after, size=SIZE, now=self.now)
        except CausalBufferFull:
            result = "full"
        except ValueError:
            result = "error"
        return Pushed(name, self.state[name], result, self.rejected.get(log))

    def pop(self):
        delivery = self.buffer.pop(self.now)
        if delivery is None:
            self.is_drained = True
            return Drained()
        _, name = delivery.message
        delivered = Delivered(name, self.state[name], delivery)
        self.state[name] = "handling"
        self.handling[name] = delivery
        for cause in self.open_causes(name):
            message = self.messages[cause]
            # ``late`` is promised for the exact position in ``missing``, but not for the positions before it.
            is_implied = message.is_within(delivery.missing) and not message.is_named_in(delivery.missing)
            if cause not in self.handling and not is_implied:
                self.missed.add(cause)
        return delivered

    def finish(self, name):
        """Commit the effect with its lane's row, and call ``done``. A crash in between is the same as a restart afterwards."""
        delivery = self.handling.pop(name)
        self.state[name] = "stored"
        self.rows[delivery.log] = delivery.position
        self.paused.clear()
        self.buffer.done(delivery)

    def sleep(self):
        """The consumer has nothing to do until ``due``."""
        return self.timeout()._replace(was_idle=True)

    def stall(self):
        """The consumer has nothing to do, and no timeout will change that. It calls ``pop`` a day later."""
        self.now += 86_400
        self.is_stalled = True
        return Stalled()

    # The methods below are the disturbances.

    def timeout(self):
        """The broker or the handlers are so slow that ``due`` is reached."""
        due = self.buffer.due
        if due is None:
            return Waited(due, early=None)
        self.now = due
        self.paused.clear()
        return Waited(due, early=self.buffer.pop(due - 0.5))

    def duplicate(self, name):
        """The broker sends a message again."""
        return self._offer(name)

    def misnumber(self, name, lane):
        """A new message of another lane has the same position as this message."""
        try:
            self.buffer.push("misnumbered", lane, self.messages[name].position, now=self.now)
        except ValueError:
            return Misnumbered(is_refused=True)
        return Misnumbered(is_refused=False)

    def overtake(self, name):
        """The consumer does not pause after a rejection, and pushes the log's next message."""
        return self._offer(name)

    def save(self):
        """Store the low-water marks, and delete the rows that they cover."""
        marks = {name: position for name, position in self.buffer.applied.items() if "#" not in name}
        ahead = {name: position for name, position in self.rows.items() if position > marks.get(log_of(name), 0)}
        self.rows = ahead | marks

    def restart(self):
        """Start a new consumer, which reads each log from its saved position."""
        self.buffer = CausalBuffer(
            applied=VersionVector(sorted(self.rows.items())),
            max_wait=self.condition.max_wait,
            max_backlog_wait=None if self.condition.max_wait is None else MAX_BACKLOG_WAIT,
            max_items=self.condition.max_items,
            max_bytes=self.condition.max_bytes,
        )
        self.now = 0
        self.is_drained = True
        self.is_stalled = False
        self.handling = {}
        self.rejected = {}
        self.paused = set()
        self.redelivered = set()
        #: The causes that an effect has overtaken.
        self.missed = set()
        #: The messages that were skipped before the buffer could give up on them.
        self.skipped = set()
        for name in self.those("withheld", "pushed", "handling"):
            self.state[name] = "unread"
        #: What the broker has yet to send from each log. After a restart, this can include stored messages.
        self.queues = {message.log: [] for message in self.messages.values()}
        for name, message in self.messages.items():
            if message.position > self.rows.get(message.log, 0) and self.state[name] != "gone":
                self.queues[message.log].append(name)

    def withhold(self, name):
        """The broker sends this message at any later time."""
        self.queues[self.messages[name].log].remove(name)
        self.state[name] = "withheld"
        self.redelivered.add(name)

    def delete(self, name):
        """Compaction or trimming removes an unread message."""
        log = self.messages[name].log
        self.queues[log].remove(name)
        self.rejected.pop(log, None)
        self.state[name] = "gone"

    def announce(self, name):
        """The consumer declares that it has read a log up to a message that is still open."""
        message = self.messages[name]
        self.buffer.progress.advance(message.log, message.position)

    def skip(self, name):
        """The consumer declares that it will not push a message, such as a tombstone."""
        self._skip(name, self.messages[name].log)

    def skip_in_lane(self, name):
        self._skip(name, self.messages[name].lane)

    def _skip(self, name, advanced):
        self.delete(name)
        self.buffer.progress.advance(advanced, self.messages[name].position)
        if self.now == 0 and has_true_dependencies(self.history):
            self.skipped.add(name)
