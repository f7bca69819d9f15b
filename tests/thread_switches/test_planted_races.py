"""Tests of the sweep itself: it finds races that are planted in a copy of the package."""

import os
import shutil
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.thread_switches.scheduler import PACKAGE

pytestmark = pytest.mark.processes


class Race(NamedTuple):
    file: str
    right: str
    wrong: str
    topic: str
    scenario: str
    fault: str


RACES = {
    "batches reads closed last": Race(
        file="events/_buffer.py",
        right="if closed else",
        wrong="if self.closed else",
        topic="buffers",
        scenario="block: batches push_close",
        fault="an event follows the end",
    ),
    "a task sleeps without looking again": Race(
        file="events/_waiting.py",
        right="True\n                left = deadline.left()\n                if (done := attempt()) is not None or left",
        wrong="True\n                left = deadline.left()\n                if left",
        topic="buffers",
        scenario="block: pop_async push",
        fault="a consumer missed its wake-up",
    ),
    "a cancelled task keeps its wake-up": Race(
        file="events/_waiting.py",
        right="False\n    woken = True",
        wrong="False\n    woken = False",
        topic="buffers",
        scenario="block: pop_cancelled pop push",
        fault="a consumer missed its wake-up",
    ),
    "pop trusts an old empty result": Race(
        file="_pure/event_buffer.py",
        right=" and not len(ring):\n            raise",
        wrong=":\n            raise",
        topic="buffers",
        scenario="block: pop push_close",
        fault="an event follows the end",
    ),
    "push ignores a new watermark": Race(
        file="_pure/event_ring.py",
        right="self.back != found or ",
        wrong="",
        topic="buffers",
        scenario="block: push watermark",
        fault="its watermark",
    ),
    "flush ignores a record in flight": Race(
        file="integrations/logging/_handlers.py",
        right="len(self.buffer) + 1",
        wrong="len(self.buffer)",
        topic="logs",
        scenario="plain: emit flush",
        fault="an earlier record is not written",
    ),
    "the feed registers without its lock": Race(
        file="web/_feed.py",
        right="                waiters = self._waiters_in(loop)",
        wrong="        waiters = None if found else self._waiters_in(loop)",
        topic="web_feeds",
        scenario="plain: read publish",
        fault="an event is not delivered",
    ),
    "the clock issues without its lock": Race(
        file="_pure/clock.py",
        right="with self._lock:\n            while True:",
        wrong="if True:\n            while True:",
        topic="clocks",
        scenario="frozen: now now",
        fault="timestamps repeat",
    ),
}


@pytest.mark.parametrize("race", RACES.values(), ids=RACES)
def test_a_planted_race_is_found(sweep, race, tmp_path):
    """The scenario passes without a pause, and fails with the expected fault when a thread is paused."""
    source = Path(PACKAGE, race.file).read_text()
    assert source.count(race.right) == 1, "the source has changed: update this race"
    copy = shutil.copytree(PACKAGE, tmp_path / "flocktime", copy_function=os.symlink)
    (copy / race.file).unlink()  # Writing through the link would change the real package.
    (copy / race.file).write_text(source.replace(race.right, race.wrong))

    fault = sweep(race.topic, f"--scenario={race.scenario}", backend="pure", packages=tmp_path)

    assert fault is not None
    assert ", paused " in fault
    assert race.fault in fault
