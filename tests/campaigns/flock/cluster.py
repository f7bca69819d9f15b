"""A flock of real processes with wrong clocks, and its true skew."""

from __future__ import annotations

import json
import random
import sys
import time
from dataclasses import dataclass, field
from itertools import combinations
from statistics import median
from typing import TYPE_CHECKING, Any, Self

from flocktime.flock import new_key
from tests.campaigns.common.processes import ChildProcess, HarnessError, gather
from tests.campaigns.flock.oscillator import raw_ns

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from types import TracebackType

__all__ = ["Instant", "MemberConfig", "TestCluster", "member_configs", "pause"]

MODULE = "tests.campaigns.flock.member"
#: Clocks are sampled at an instant this far in the future, so that all members get the command before it.
AHEAD_NS = 30_000_000
#: The largest errors of the artificial clocks.
OFFSET_S, PPM = 0.2, 100.0


@dataclass(frozen=True, slots=True)
class MemberConfig:
    """The configuration of a member."""

    name: str
    offset_s: float = 0.0
    ppm: float = 0.0
    round: float = 1.0
    fanout: int = 4
    ticking: bool = False
    http: bool = False
    anchor_s: float | None = None
    auto_step: bool = True
    listen: str = "127.0.0.1:0"
    peers: tuple[str, ...] = ()
    prefix: tuple[str, ...] = ()
    python: str = sys.executable


@dataclass(frozen=True, slots=True)
class Instant:
    """The clocks of all members at one instant of the machine's raw counter."""

    raw_ns: int
    time_ns: dict[str, int]
    states: dict[str, str]
    error_ns: float

    def pairs_ns(self, names: Sequence[str] | None = None, *, synchronised: bool = True) -> list[int]:
        """Return the skew of each pair."""
        chosen = [
            time_ns
            for name, time_ns in self.time_ns.items()
            if (names is None or name in names) and (not synchronised or self.states[name] == "synchronised")
        ]
        return [abs(a - b) for a, b in combinations(chosen, 2)]

    def max_skew_ns(self) -> int:
        """Return the largest skew, including members that are not synchronised."""
        return max(self.pairs_ns(synchronised=False), default=0)


def member_configs(count: int, rng: random.Random, **common: Any) -> list[MemberConfig]:
    """Return configurations with evenly distributed clock errors, in random order."""
    places = [at / max(count - 1, 1) * 2 - 1 for at in range(count)]
    rates = places.copy()
    rng.shuffle(places)
    rng.shuffle(rates)
    return [
        MemberConfig(f"m{at}", offset_s=OFFSET_S * place, ppm=PPM * rate, **common)
        for at, (place, rate) in enumerate(zip(places, rates, strict=True))
    ]


@dataclass
class TestCluster:
    """A flock of processes, which end with this context manager."""

    __test__ = False

    key: str | None = field(default_factory=lambda: new_key(1))
    members: dict[str, ChildProcess] = field(default_factory=dict)
    addresses: dict[str, str] = field(default_factory=dict)
    configs: dict[str, MemberConfig] = field(default_factory=dict)
    _rounds: dict[str, tuple[int, float]] = field(default_factory=dict)

    def start(self, *configs: MemberConfig) -> None:
        """Start members. They know only the peers in their configuration."""
        for member in configs:
            config = {
                name: getattr(member, name)
                for name in ("name", "offset_s", "ppm", "round", "fanout", "ticking", "http", "anchor_s", "auto_step")
            }
            config |= {"listen": member.listen, "peers": member.peers, "key": self.key}
            self.configs[member.name] = member
            self.members[member.name] = ChildProcess(
                member.name, MODULE, [json.dumps(config)], member.prefix, member.python
            )
        for member in configs:
            self.addresses[member.name] = self.members[member.name].ask("hello")["address"]

    def connect(self, names: Sequence[str] | None = None) -> None:
        """Tell these members, or all, the addresses of their peers."""
        addresses = list(self.addresses.values())
        for name in names or self.members:
            self.members[name].ask("peers", peers=[one for one in addresses if one != self.addresses[name]])

    def kill(self, name: str) -> None:
        """Kill a member with SIGKILL."""
        self.members.pop(name).kill()

    def ask(self, name: str, do: str, **values: Any) -> dict[str, Any]:
        return self.members[name].ask(do, **values)

    def ask_all(self, do: str, names: Sequence[str] | None = None, **values: Any) -> dict[str, dict[str, Any]]:
        chosen = list(self.members if names is None else names)
        return dict(zip(chosen, gather([self.members[name] for name in chosen], do, **values), strict=True))

    def sample(self, names: Sequence[str] | None = None) -> Instant:
        """Return the published clocks at the same instant, without those of frozen oscillators."""
        at = raw_ns() + AHEAD_NS
        answers = self.ask_all("sample", names, at_raw_ns=at)
        known = {name: one for name, one in answers.items() if one["time_ns"] is not None}
        return Instant(
            at,
            {name: one["time_ns"] for name, one in known.items()},
            {name: one["state"] for name, one in answers.items()},
            max((self._error_ns(name, one) for name, one in known.items()), default=0.0),
        )

    def _error_ns(self, name: str, sample: dict[str, Any]) -> float:
        """Return the measurement error: that of the mapping, and if a round has ended since the last sample, the change of
        slope times the delay of the reading.
        """
        before = self._rounds.get(name)
        self._rounds[name] = (sample["round"], sample["rate"])
        change = 0.0 if before is None or before[0] == sample["round"] else abs(sample["rate"] - before[1])
        return float(sample["error_ns"] + change * sample["late_ns"])

    def instants(
        self, seconds: float, every_s: float, rng: random.Random, names: Sequence[str] | None = None, least: int = 1
    ) -> Iterator[Instant]:
        """Sample all clocks for this time, at irregular intervals so that samples do not coincide with rounds.

        If the machine is too busy for ``least`` samples in this time, sampling takes longer.
        """
        self.sample(names)  # the first slopes, to which those of later samples are compared
        end, taken = time.monotonic() + seconds, 0
        while (now := time.monotonic()) < end or taken < least:
            yield self.sample(names)
            taken += 1
            pause(min(end, now + every_s * rng.uniform(0.5, 1.5)) - time.monotonic())

    def wait_for(
        self,
        condition: Callable[[Instant], bool],
        timeout_s: float,
        every_s: float = 0.1,
    ) -> tuple[float, Instant]:
        """Sample the clocks until the condition holds. Returns the seconds that it took, and the last sample."""
        begin = time.monotonic()
        while True:
            instant = self.sample()
            elapsed = time.monotonic() - begin
            if condition(instant):
                return elapsed, instant
            if elapsed > timeout_s:
                raise HarnessError(
                    f"not synchronised after {timeout_s:g} s: states {instant.states}, "
                    f"largest skew {instant.max_skew_ns() / 1e3:.0f} us"
                )
            pause(every_s)

    def offsets_ns(self, names: Sequence[str] | None = None) -> tuple[dict[str, float], dict[str, dict[str, Any]]]:
        """Return the offset of each member's time source to the median at one instant, and the answers of the members."""
        answers = self.ask_all("time_source", names)
        at = max(one["raw_ns"] for one in answers.values())
        start = next(iter(answers.values()))["wall_ns"]
        times = {
            name: one["wall_ns"] - start + (at - one["raw_ns"]) * (1 + one["rate"]) for name, one in answers.items()
        }
        middle = median(times.values())
        return {name: time_ns - middle for name, time_ns in times.items()}, answers

    def half_delays_us(self) -> list[float]:
        """Return half of the least round-trip delay of each accepted peer, which is the largest error of a sample."""
        statuses = self.ask_all("status").values()
        return [p["delay_us"] / 2 for s in statuses for p in s["peers"] if p["delay_us"] is not None]

    def close(self) -> None:
        for member in self.members.values():
            member.close()
        self.members.clear()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def pause(seconds: float) -> None:
    """Sleep between two measurements."""
    if seconds > 0:
        time.sleep(seconds)
