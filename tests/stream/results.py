"""Runs queries, and puts their results into a form that tests can compare."""

from __future__ import annotations

from typing import Any

import flocktime.stream as fs


def table(found: list[fs.Pane | fs.Aside]) -> dict[tuple[Any, int, Any, Any], dict[str, Any]]:
    """What a sink holds that deletes the panes which others replace."""
    rows: dict[tuple[Any, int, Any, Any], dict[str, Any]] = {}
    for pane in found:
        if isinstance(pane, fs.Pane):
            for old in pane.replaces:
                assert rows.pop((old.key, old.epoch, old.start, old.end)) == old.value
            identity = (pane.key, pane.epoch, pane.start, pane.end)
            assert identity not in rows
            rows[identity] = pane.value
    return rows


STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=5)


def folded(fold: Any, values: list[Any]) -> tuple[Any, int]:
    """The result for one window, and the number of bad records."""
    asides: list[fs.Aside] = []
    records = [{"at": 1, "received": 1, fold.column: value} for value in values]
    (pane,) = STREAM.window(fs.Tumbling(10)).agg(it=fold).run(records, aside=asides.append)
    return pane.value["it"], len(asides)


async def awaited(feed):
    for item in feed:
        yield item


class DeadLetters(list):
    """An ``aside`` function that stores the reasons. Like any collection, it is falsy while it is empty."""

    def __call__(self, aside):
        self.append(aside.reason)
