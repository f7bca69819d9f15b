"""The steps, which are the same Python code on both engines."""

from __future__ import annotations

from typing import Any

Event = dict[str, Any]


def add(total: int | None, event: Event) -> tuple[int, int]:
    total = (total or 0) + event["cents"]
    return total, total


def score(recent: list[int] | None, event: Event) -> tuple[list[int], float]:
    """Return an amount relative to the mean of the key's last ten amounts."""
    recent = recent or []
    recent.append(event["cents"])
    del recent[:-10]
    return recent, event["cents"] * len(recent) / sum(recent)


def count_visitors(seen: set[str] | None, event: Event) -> tuple[set[str], int]:
    seen = seen or set()
    seen.add(event["visitor"])
    return seen, len(seen)


SMALL_STATES = {"running total": add, "last ten values": score}
JOBS = SMALL_STATES | {"set of ids": count_visitors}
