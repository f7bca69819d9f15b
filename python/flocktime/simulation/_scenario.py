"""Scenarios with limits for their results, and the verdicts over several seeds."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import median
from typing import Any, Final, Literal

from flocktime.simulation._running import Progress, ScenarioError, simulate
from flocktime.simulation.outcome import Outcome

#: With fewer seeds, chance would decide about a median.
MIN_SEEDS_FOR_MEDIAN: Final = 8
#: Of the interval of a median. The catalogue has many intervals: of twenty at 95 %, one would miss by chance.
_CONFIDENCE: Final = 0.99
_DIGITS: Final = {"µs": 1, "ms": 2, "s": 1, "x": 2, "ppm": 1}


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a scenario.

    Attributes:
        outcome: The outcome of the scenario.
        baseline: The outcome of its baseline scenario with the same seed, or ``None`` if it has no baseline.
    """

    outcome: Outcome
    baseline: Outcome | None = None


#: A number of a run. ``None`` misses every limit.
Measure = Callable[[Run], float | None]


@dataclass(frozen=True, slots=True)
class Limit:
    """A metric of a run, and the limit that it must meet. Without ``maximum`` or ``expected``, the metric is only reported.

    Attributes:
        name: The name of the metric.
        unit: The unit of the metric.
        measure: Computes the metric from a ``Run``. A result of ``None`` fails the limit.
        maximum: The largest allowed value.
        by: Whether ``maximum`` applies to the worst seed or to the median over all seeds. Use the median if a comparison
            with a baseline is too noisy for a single pair of runs.
        expected: An alternative to ``maximum``: a value that the confidence interval of the median must contain.
        tolerance: How far ``expected`` may lie outside that interval.
    """

    name: str
    unit: str
    measure: Measure
    maximum: float | None = None
    by: Literal["worst", "median"] = "worst"
    expected: float | None = None
    tolerance: float = 0.0

    @property
    def text(self) -> str:
        """The limit as text, such as ``"≤ 75 µs"``. Empty if the metric is only reported."""
        if self.expected is not None:
            return f"= {self.expected:.4f}"
        if self.maximum is None:
            return ""
        unit = f" {self.unit}" if self.unit else ""
        return f"≤ {self.maximum:g}{unit}" + (" (median)" if self.by == "median" else "")

    def format(self, value: float | None) -> str:
        """Format a value of this metric with its unit."""
        if value is None:
            return "-"
        is_share = self.unit == "" and abs(value) < 1 and value != int(value)
        digits = 4 if is_share else _DIGITS.get(self.unit, int(value != int(value)))
        return f"{value:.{digits}f}" + (f" {self.unit}" if self.unit else "")


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of checking one limit over one or more seeds.

    Attributes:
        limit: The limit that was checked.
        values: The value of the metric for each seed, or ``None`` where it could not be measured.
    """

    limit: Limit
    values: tuple[float | None, ...]

    @property
    def known(self) -> list[float]:
        """The values of all seeds, or an empty list if any value is missing."""
        return [] if None in self.values else [value for value in self.values if value is not None]

    @property
    def worst(self) -> float | None:
        """The largest value."""
        return max(self.known, default=None)

    @property
    def median(self) -> float | None:
        """The median of the values."""
        return median(self.known) if self.known else None

    @property
    def interval(self) -> tuple[float, float] | None:
        """The 99 % confidence interval of the median. With fewer than eight seeds, it is the range of the values."""
        return median_interval(self.known) if self.known else None

    @property
    def passed(self) -> bool | None:
        """Whether the limit is met. ``None`` if the metric is only reported, or if there are too few seeds for a median."""
        if self.too_few and self.known:
            return None
        if self.limit.expected is not None:
            low, high = self.interval or (math.inf, -math.inf)
            return low - self.limit.tolerance <= self.limit.expected <= high + self.limit.tolerance
        if self.limit.maximum is None:
            return None
        value = self.median if self.limit.by == "median" else self.worst
        return value is not None and value <= self.limit.maximum

    @property
    def too_few(self) -> bool:
        """Whether the limit applies to the median and there are fewer than the eight seeds that this requires."""
        is_median = self.limit.by == "median" or self.limit.expected is not None
        return is_median and len(self.values) < MIN_SEEDS_FOR_MEDIAN


@dataclass(frozen=True, slots=True)
class Scenario:
    """A simulation scenario, together with the limits that its results must meet.

    Attributes:
        name: The name in the catalogue.
        description: What the scenario simulates.
        data: The input for ``simulate``.
        limits: The limits that the results must meet.
        baseline: The input of a second run, for limits that compare two runs.
        needs_latencies: Whether the scenario requires measured delays from ``read_latencies``.
        is_large: Whether a single run takes minutes.
        group: The section of the catalogue that lists the scenario.
    """

    name: str
    description: str
    data: Mapping[str, Any]
    limits: tuple[Limit, ...]
    baseline: Mapping[str, Any] | None = None
    needs_latencies: bool = False
    is_large: bool = False
    group: str = ""

    def with_changes(
        self, nodes: int | None = None, seconds: float | None = None, delay: Mapping[str, Any] | None = None
    ) -> Scenario:
        """Return a copy with a different number of members, duration in seconds or ``network.delay``.

        Raises:
            ScenarioError: The scenario requires measured delays, and ``delay`` is missing.
        """
        if self.needs_latencies and delay is None:
            raise ScenarioError(f"{self.name}: needs measured round trips: pass their directory with --latencies")

        def changed(data: Mapping[str, Any]) -> Mapping[str, Any]:
            data = dict(data)
            if nodes is not None and data.get("nodes") == self.data.get("nodes"):  # a baseline may have its own size
                data["nodes"] = nodes
            if seconds is not None:
                data["seconds"] = seconds
                if isinstance(data.get("sample_every_s"), int | float):  # The simulator reports a wrong type.
                    data["sample_every_s"] = min(data["sample_every_s"], seconds)
            if delay is not None and isinstance(data.get("network", {}), Mapping):
                data["network"] = {**data.get("network", {}), "delay": delay}
            return data

        baseline = None if self.baseline is None else changed(self.baseline)
        return replace(self, data=changed(self.data), baseline=baseline, needs_latencies=False)

    def run(self, seed: int = 1, progress: Progress | None = None) -> Run:
        """Simulate the scenario, and its baseline if it has one, with the same seed. The arguments are as for ``simulate``."""
        if self.baseline is None:
            return Run(simulate(self.data, seed, progress))

        def half(done: float) -> Progress | None:
            return None if progress is None else lambda share: progress(done + share / 2)

        return Run(simulate(self.data, seed, half(0.0)), simulate(self.baseline, seed, half(0.5)))

    def judge(self, runs: Sequence[Run]) -> list[Verdict]:
        """Check the runs of one or more seeds against the limits, and return one verdict per limit.

        Raises:
            ValueError: ``runs`` is empty.
        """
        if not runs:
            raise ValueError("there must be at least one run")
        return [Verdict(limit, tuple(limit.measure(run) for run in runs)) for limit in self.limits]


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """The range of values that contains the median of their distribution with a confidence of 99 %.

    It holds for any distribution: each value is above the median with probability 1/2, so the ranks follow from the
    binomial distribution. Of 20 values they are the 4th and the 17th. Fewer than eight values do not suffice; their range
    is returned.
    """
    ordered = sorted(values)
    count = len(ordered)
    tail, lowest = 0.0, 0
    for rank in range(count // 2):
        tail += math.comb(count, rank) / 2**count
        if 2 * tail > 1 - _CONFIDENCE:
            break
        lowest = rank
    return ordered[lowest], ordered[count - 1 - lowest]
