"""``Oracle``: a slow and exact model of what a ``CausalBuffer`` knows. It remembers every message and searches all of them."""

from __future__ import annotations

from dataclasses import dataclass, field

from flocktime.order import VersionVector


@dataclass(frozen=True, eq=False)
class Message:
    """A message of a log or lane, with its dependencies."""

    name: str
    position: int
    after: VersionVector

    @property
    def log(self) -> str:
        return self.name.split("#")[0]

    def needs(self, name: str, position: int) -> bool:
        """Whether this is a dependency, and no claim to need itself or a later message of its log."""
        return position < self.position or name.split("#")[0] != self.log

    def is_covered(self, name: str, position: int) -> bool:
        """Whether a position of a log or lane covers this message."""
        return self.position <= position and name in (self.name, self.log)


@dataclass
class Oracle:
    """Everything since the start of a consumer.

    Attributes:
        restored: the saved positions from before.
        arrived: all messages that were pushed, in their order.
        done: those that were applied.
        given_up: those that were released without their dependencies.
        passed: the latest position of each log that needs no delivery, because it is empty or was applied before the start.
    """

    restored: dict[str, int]
    arrived: list[Message] = field(default_factory=list)
    done: set[Message] = field(default_factory=set)
    given_up: set[Message] = field(default_factory=set)
    passed: dict[str, int] = field(default_factory=dict)

    def open(self, name: str) -> list[Message]:
        """The messages of a log or lane that are not applied."""
        return [each for each in self.arrived if name in (each.name, each.log) and each not in self.done]

    def reached(self, name: str) -> int:
        """Up to where a log or lane is applied."""
        log = name.split("#")[0]
        if unfinished := self.open(log):
            whole_log = min(each.position for each in unfinished) - 1
        else:
            latest = max([each.position for each in self.arrived if each.log == log], default=0)
            whole_log = max(latest, self.passed.get(log, 0))
        lane = max([each.position for each in self.done if each.name == name], default=0)
        return max(whole_log, lane, self.restored.get(log, 0), self.restored.get(name, 0))

    def unmet(self, message: Message) -> dict[str, int]:
        """The dependencies that are not applied."""
        return {
            name: position
            for name, position in message.after.items()
            if message.needs(name, position) and self.reached(name) < position
        }

    def is_free(self, message: Message) -> bool:
        """Whether the message may be handled now."""
        return self.open(message.name)[0] == message and (message in self.given_up or not self.unmet(message))
