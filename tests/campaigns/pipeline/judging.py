"""Compares the table and the journal of a query's collectors with the journal of the services."""

from __future__ import annotations

from collections import Counter
from datetime import datetime
from typing import Any

from flocktime import Timestamp

Lines = list[dict[str, Any]]
#: The key, the start and the end.
Window = tuple[str, str, str]


class Sent:
    """What the services have recorded.

    An event is acknowledged if a later ``flush`` has returned in its process, or if that process has exited normally.
    """

    def __init__(self, lines: Lines) -> None:
        pushed = {line["event"]["id"]: line for line in lines if line["what"] == "pushed"}
        self.events = {line["event"]["id"]: line["event"] for line in lines if "event" in line}
        self.timestamps = {event: Timestamp.from_str(line["timestamp"]) for event, line in pushed.items()}
        safe_until = {line["pid"]: Timestamp.MIN for line in lines if line["what"] in ("killed", "gave up")}
        for line in lines:
            if line["what"] == "flushed" and line["pid"] in safe_until:
                safe_until[line["pid"]] = max(safe_until[line["pid"]], Timestamp.from_str(line["timestamp"]))
        self.acknowledged = {
            event
            for event, line in pushed.items()
            if self.timestamps[event] <= safe_until.get(line["pid"], Timestamp.MAX)
        }


class Output:
    """The latest panes and the asides in a journal. An aside is identified by its position.

    Unlike a ``Table``, this accepts an outdated pane, so the table cannot hide a collector that emits panes out of order.
    """

    def __init__(self, lines: Lines) -> None:
        self.windows: dict[Window, list[str]] = {}
        self.asides: dict[tuple[str, int], str] = {}
        for line in lines:
            if "aside" in line:
                self.asides[line["aside"], line["position"]] = line["reason"]
                continue
            for replaced in line["replaces"]:
                self.windows.pop(tuple(replaced), None)
            self.windows[tuple(line["window"])] = line["ids"]
        self.counted = Counter(event for events in self.windows.values() for event in events)
        self.counted.update(event for event, _ in self.asides)


def judge(sent: Sent, output: Output, rows: dict[Window, list[str]], by: str) -> dict[str, int]:
    """Count the violations of each invariant, for a query whose key is the column ``by``."""
    return {
        "acknowledged events in no window and no aside": len(sent.acknowledged - output.counted.keys()),
        "events counted twice": sum(times > 1 for times in output.counted.values()),
        "effects before causes": _effects_before_causes(output),
        "events that no service pushed": len(output.counted.keys() - sent.events.keys()),
        "events in a wrong window": _misplaced(sent, output, by),
        "asides that are not late": sum(reason != "late" for reason in output.asides.values()),
        "wrong, missing or stale rows in the table": sum(
            rows.get(window) != output.windows.get(window) for window in rows.keys() | output.windows.keys()
        ),
    }


def _effects_before_causes(output: Output) -> int:
    """The steps of an order must ascend within each window, and from one window of a key to the next."""
    previous: dict[tuple[str, str], int] = {}
    wrong = 0
    for (key, _, _), events in sorted(output.windows.items()):
        for event in events:
            order, step = event.split("/")
            if int(step) < previous.get((key, order), 0):
                wrong += 1
            previous[key, order] = int(step)
    return wrong


def _misplaced(sent: Sent, output: Output, by: str) -> int:
    wrong = 0
    for (key, start, end), events in output.windows.items():
        for event in sent.timestamps.keys() & events:
            is_inside = (
                datetime.fromisoformat(start) <= sent.timestamps[event].to_datetime() < datetime.fromisoformat(end)
            )
            if sent.events[event][by] != key or not is_inside:
                wrong += 1
    return wrong
