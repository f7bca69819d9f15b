"""Simulated sinks, and the rule by which version 0.12.0 sized their calls."""

from random import Random
from typing import NamedTuple


class FormerPace:
    """``Pace`` of version 0.12.0. Its budget never falls, and only a step of over 0.5 s can raise it."""

    def __init__(self, limit_s):
        self.size = 32
        self._limit_s = limit_s
        self._budget_s = min(0.5, limit_s)
        self._has_shrunk = False

    def took(self, seconds, items):
        if self._has_shrunk and seconds > self._budget_s:
            self._budget_s = min(4 * seconds, self._limit_s)
        self._has_shrunk = seconds > self._budget_s
        if self._has_shrunk or (items >= self.size and 2 * seconds < self._budget_s):
            fitting = items * self._budget_s / 2 / max(seconds, 1e-6)
            self.size = max(1, min(round(fitting), 10_000))


class Sink(NamedTuple):
    """The duration of a call. All times are in seconds."""

    fixed_s: float = 0.0
    per_pane_s: float = 0.0
    #: The sigma of a log-normal factor for the fixed cost, and for the whole call.
    fixed_sigma: float = 0.0
    sigma: float = 0.0
    #: Each call stalls with this probability.
    stall_chance: float = 0.0
    stall_s: float = 0.0
    #: Each call in the first minute of an hour takes this much longer.
    slow_minute_s: float = 0.0

    def seconds(self, panes, now, rng):
        seconds = self.fixed_s * rng.lognormvariate(0, self.fixed_sigma) + self.per_pane_s * panes
        seconds *= rng.lognormvariate(0, self.sigma)
        if rng.random() < self.stall_chance:
            seconds += self.stall_s
        if now % 3600 < 60:
            seconds += self.slow_minute_s
        return seconds


class Call(NamedTuple):
    at: float
    panes: int
    seconds: float


def calls_of(pace, sink, seconds, seed=0):
    """Pass an endless backlog to a sink, for this many simulated seconds."""
    rng = Random(seed)
    calls = []
    now = 0.0
    while now < seconds:
        call = Call(now, pace.size, sink.seconds(pace.size, now, rng))
        pace.took(call.seconds, call.panes)
        calls.append(call)
        now += call.seconds
    return calls


def panes_per_s(calls):
    return sum(call.panes for call in calls) / sum(call.seconds for call in calls)
