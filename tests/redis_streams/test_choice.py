"""Which checkpoint ``follow`` resumes from."""

import re

import pytest

from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream.redis._collecting.checkpoints import NOT_FOLLOWED, StreamPosition
from flocktime.stream.redis._collecting.choice import Choice, Facts, choose
from tests.repository import ROOT


def at(entries, ms=None):
    """A checkpoint after this many entries. By default, one entry has arrived in each millisecond."""
    ms = ms or entries
    return StreamPosition(cursor=f"{ms}-0", position=entries, clock=ms)


def read(entries):
    """The progress of a table that contains the results of this many entries."""
    return ProgressDetails(clock_ms=entries, read_position=entries, read_cursor=f"{entries}-0")


def marked(in_redis, **facts):
    return Facts(in_redis=in_redis, followed=in_redis.cursor, **facts)


def from_loop(in_redis, **facts):
    return Facts(in_redis=in_redis, followed=NOT_FOLLOWED, **facts)


AT_50 = {"in_database": at(50), "progress": read(50)}
IDLE_AFTER_50 = StreamPosition(cursor="50-0", position=50, clock=90)

CASES = {
    "a new name and a new table": (Facts(has_rows=False), Choice.FIRST_START),
    "a crash before the first checkpoint": (Facts(progress=read(20)), Choice.FIRST_START),
    "an ordinary restart": (marked(at(50), **AT_50), Choice.DATABASE),
    "a crash before the copy to Redis": (marked(at(40), **AT_50), Choice.DATABASE),
    "rows after the checkpoint": (marked(at(50), in_database=at(50), progress=read(70)), Choice.DATABASE),
    "a trimmed entry at the checkpoint": (marked(at(50), **AT_50, is_entry_missing=True), Choice.DATABASE),
    "a new table for an empty stream": (marked(at(0), has_rows=False), Choice.DATABASE),
    "a restored database": (marked(at(90), **AT_50), Choice.DATABASE_BEHIND),
    "the same after a trim": (marked(at(90), **AT_50, is_entry_missing=True), Choice.DATABASE_BEHIND),
    "a new database": (marked(at(50), has_rows=False), Choice.DATABASE_BEHIND),
    "a backup from before a loss": (marked(at(30, ms=90), **AT_50, is_entry_missing=True), Choice.DATABASE_BEHIND),
    "follow replaces a loop": (from_loop(at(50)), Choice.SOURCE),
    "a loop that has not advanced": (from_loop(at(50), **AT_50), Choice.SOURCE),
    "a removed mark without new entries": (Facts(in_redis=IDLE_AFTER_50, **AT_50), Choice.SOURCE),
    "a loop that has read further": (from_loop(at(90), **AT_50), Choice.SOURCE_AFTER_GAP),
    "a loop that has only closed windows": (from_loop(IDLE_AFTER_50, **AT_50), Choice.SOURCE_AFTER_GAP),
    "a loop that has left an old mark": (Facts(in_redis=at(90), followed="50-0", **AT_50), Choice.SOURCE_AFTER_GAP),
    "a loop's name with a new table": (from_loop(at(50), has_rows=False), Choice.SOURCE_AFTER_GAP),
    "an operator accepts a gap": (Facts(in_redis=at(90), **AT_50), Choice.SOURCE_AFTER_GAP),
    "the same in the same millisecond": (Facts(in_redis=at(90, ms=50), **AT_50), Choice.SOURCE_AFTER_GAP),
    "the same with a backup from before a loss": (
        Facts(in_redis=at(30, ms=90), **AT_50, is_entry_missing=True),
        Choice.SOURCE_AFTER_GAP,
    ),
    "a failover that has lost entries": (marked(at(40), **AT_50, is_entry_missing=True), Choice.SOURCE_LOST_WRITES),
    "a deleted checkpoint": (Facts(**AT_50), Choice.SOURCE_LOST_WRITES),
    "an accepted loss": (Facts(**AT_50, accepted_clock="50"), Choice.DATABASE_AFTER_LOSS),
    "the acceptance of an earlier loss": (Facts(**AT_50, accepted_clock="40"), Choice.SOURCE_LOST_WRITES),
    "an acceptance that was acted on": (marked(at(50), **AT_50, accepted_clock="50"), Choice.DATABASE),
    "a loss before the first checkpoint": (Facts(progress=read(20), is_entry_missing=True), Choice.SOURCE_LOST_WRITES),
}


@pytest.mark.parametrize("case", CASES)
def test_the_choice(case):
    """Unless Redis has lost writes, its marked checkpoint is only a copy, and its unmarked checkpoint is respected."""
    facts, expected = CASES[case]
    assert choose(facts) is expected


def test_each_choice_has_a_case_and_is_documented():
    """The specification uses the same names as the code."""
    page = (ROOT / "docs/development/progress-format.md").read_text(encoding="utf-8")
    section = page.partition("### On Redis")[2].partition("\n#")[0]
    assert set(re.findall(r"^\| `([A-Z_]+)` \|", section, re.MULTILINE)) == set(Choice.__members__)
    assert {choice for _, choice in CASES.values()} == set(Choice)
