"""The histories that are explored, and the conditions under which a consumer reads them."""

from functools import cache
from itertools import product
from typing import NamedTuple

from flocktime.order import VersionVector

MAX_WAIT = 10
MAX_BACKLOG_WAIT = 20
#: The size of each message in bytes.
SIZE = 4

#: "b=1<a=2" is position 1 of the log b, which depends on position 2 of the log a. The log "lost" never sends anything.
HISTORIES = [
    "a=1 a=3 b=1<a=3",  # no lanes, and a gap
    "a=1 b=1<a=1 a=2<b=1",  # a conversation
    "a#x=1 a#y=2 b=1<a=2",  # a dependency on a whole log that has lanes
    "b=1 a#x=1<b=1 a#y=2<b=1 a#x=4",  # lanes overtake each other
    "a#x=1 a#y=2 a#y=3 b=1<a#y=3",  # a dependency on one lane, while another lane is open
    "a#x=2 b#x=1<a#x=2 c=1<a#x=2,b#x=1",  # two dependencies
    "a#x=1<lost=1 a#y=2 b=1<a#x=1",  # a chain that ends in a lost message
    "a#x=1<lost=1 a#y=2<lost=1 a#x=3",  # a full buffer, and a message that need not wait for it
    "a=1<b=1 b=1<a=1 a=2",  # a cycle
    "a=1 b=1<a=9 b=2",  # a position that is never reached
]


class Condition(NamedTuple):
    #: The methods of ``World`` that may disturb a schedule. Each entry can be used once.
    disturbances: tuple[str, ...] = ()
    max_items: int = 100
    max_bytes: int = 100 * SIZE
    max_wait: int | None = MAX_WAIT


CONDITIONS = {
    "plain": Condition(),
    "items": Condition(("duplicate", "overtake"), max_items=2),
    "bytes": Condition(max_bytes=2 * SIZE),
    "timeout": Condition(("timeout",), max_items=2),
    "restart": Condition(("restart", "save"), max_items=2),
    "redelivery": Condition(("withhold",), max_items=2),
    "deletion": Condition(("delete",), max_items=2),
    "skip": Condition(("skip",)),
    "announcement": Condition(("announce",)),
    "skip in lane": Condition(("skip_in_lane",)),
    "no limit": Condition(("timeout",), max_items=2, max_wait=None),
    "wrong lane": Condition(("misnumber",)),
}
#: Only the campaign explores these conditions, and only for ``HISTORIES``.
LONG_CONDITIONS = {
    "skips": Condition(("skip", "skip_in_lane", "timeout")),
    "timeouts": Condition(("timeout", "timeout")),
    "skip and restart": Condition(("skip", "save", "restart"), max_items=2),
}


class Message(NamedTuple):
    log: str
    lane: str
    position: int
    after: VersionVector

    def is_within(self, vector):
        return self.position <= max(vector.get(self.log, 0), vector.get(self.lane, 0))

    def is_named_in(self, vector):
        return self.position in (vector.get(self.log), vector.get(self.lane))


@cache
def parse(history):
    """Return the messages of a history by their names, such as "a#x=1", in the order in which they were sent."""
    messages = {}
    for word in history.split():
        name, _, after = word.partition("<")
        lane, position = name.split("=")
        messages[name] = Message(log_of(lane), lane, int(position), VersionVector.from_header(after))
    return messages


def log_of(lane):
    return lane.partition("#")[0]


@cache
def has_true_dependencies(history):
    """Return whether every dependency is a message that was sent earlier."""
    sent = set()
    for message in parse(history).values():
        if not sent.issuperset(message.after.items()):
            return False
        sent.add((message.log, message.position))
        sent.add((message.lane, message.position))
    return True


def every_history(length):
    """Yield all histories of a log with two lanes and a plain log, with gaps, and with at most one dependency per message."""
    for lanes in product(["a#x", "a#y", "b"], repeat=length):
        if next((lane for lane in lanes if lane != "b"), None) == "a#y":
            continue  # This only swaps the names of the lanes.
        dependencies = {"", "<lost=1"}
        choices = []
        for position, lane in enumerate(lanes, 1):
            choices.append([f"{lane}={position}{dependency}" for dependency in sorted(dependencies)])
            dependencies |= {f"<{lane}={position}", f"<{log_of(lane)}={position}"}
        yield from map(" ".join, product(*choices))
