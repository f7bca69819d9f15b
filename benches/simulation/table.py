"""Results of scenarios, as Markdown and as data."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any

from benches.simulation.work import Result

from flocktime.simulation import Limit, Scenario, Verdict
from flocktime.simulation._limits import EVERYWHERE

_HEAD = "| scenario | | worst | median | limit | |\n|---|---|---:|---:|---|---|"


@dataclass(frozen=True)
class Finished:
    """A scenario and its results, one per seed."""

    scenario: Scenario
    results: tuple[Result, ...]

    @property
    def verdicts(self) -> list[Verdict]:
        """All limits over all seeds."""
        by_limit = zip(*(result.values for result in self.results), strict=True)
        return [Verdict(limit, values) for limit, values in zip(self.scenario.limits, by_limit, strict=True)]

    @property
    def missed(self) -> bool:
        """Whether a limit is missed."""
        return any(verdict.passed is False for verdict in self.verdicts)

    @property
    def processor_s(self) -> float:
        """Median processor time of a seed."""
        return median(result.processor_s for result in self.results)

    def as_data(self) -> dict[str, Any]:
        """Every number."""
        return {
            "scenario": self.scenario.name,
            "seeds": [result.seed for result in self.results],
            "traces": [result.trace for result in self.results],
            "processor_s": [round(result.processor_s, 3) for result in self.results],
            "limits": [
                {
                    "name": verdict.limit.name,
                    "unit": verdict.limit.unit,
                    "limit": verdict.limit.text,
                    "values": verdict.values,
                    "interval": verdict.interval,
                    "passed": verdict.passed,
                }
                for verdict in self.verdicts
            ],
        }


def markdown(finished: Finished, *, first: bool) -> str:
    """The lines of a scenario: its own limits, and those that hold everywhere only if they were missed."""
    lines = [_HEAD] if first else []
    name = f"**{finished.scenario.name}** ({finished.processor_s:.1f} s a seed)"
    for verdict in finished.verdicts:
        if verdict.limit in EVERYWHERE and verdict.passed:
            continue
        lines.append(
            f"| {name} | {verdict.limit.name} | {verdict.limit.format(verdict.worst)} | {_median(verdict)} "
            f"| {verdict.limit.text} | {_word(verdict)} |"
        )
        name = ""
    return "\n".join(lines)


def _median(verdict: Verdict) -> str:
    text = verdict.limit.format(verdict.median)
    decides = verdict.limit.by == "median" or verdict.limit.expected is not None
    if verdict.interval is None or not decides:
        return text
    low, high = map(verdict.limit.format, verdict.interval)
    return f"{text} ({low} to {high})"


def _word(verdict: Verdict) -> str:
    if verdict.passed is None:
        return "too few seeds" if verdict.too_few else ""
    if verdict.passed:
        return "passed"
    seeds = [str(seed) for seed, value in enumerate(verdict.values, 1) if _misses(verdict.limit, value)]
    return f"**MISSED** by seeds {', '.join(seeds)}" if seeds else "**MISSED**"


def _misses(limit: Limit, value: float | None) -> bool:
    return limit.expected is None and (value is None or (limit.maximum is not None and value > limit.maximum))


def everywhere(finished: Sequence[Finished]) -> str:
    """The limits that hold in every run, over all scenarios."""
    lines = ["", "| in every run | runs | worst | limit | |", "|---|---:|---:|---|---|"]
    for limit in EVERYWHERE:
        verdicts = [verdict for each in finished for verdict in each.verdicts if verdict.limit == limit]
        if not verdicts:
            continue
        runs = sum(len(verdict.values) for verdict in verdicts)
        worst = max((verdict.worst for verdict in verdicts if verdict.worst is not None), default=None)
        word = "passed" if all(verdict.passed for verdict in verdicts) else "**MISSED**"
        lines.append(f"| {limit.name} | {runs} | {limit.format(worst)} | {limit.text} | {word} |")
    return "\n".join(lines)
