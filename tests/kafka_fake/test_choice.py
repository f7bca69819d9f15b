"""Which offset ``follow`` resumes a partition from."""

import re

import pytest

from flocktime.stream.kafka._following.choice import Choice, Facts, choose
from tests.repository import ROOT

CASES = {
    "a new group and a new table": (Facts(has_rows=False), Choice.FIRST_START),
    "a group that began in an empty partition": (Facts(in_group=40, is_blank=True), Choice.EMPTY_PARTITION),
    "the same with a mark": (Facts(in_group=40, is_blank=True, is_marked=True), Choice.EMPTY_PARTITION),
    "an ordinary restart": (Facts(in_group=50, is_marked=True, in_database=50), Choice.DATABASE),
    "a crash before the group's commit": (Facts(in_group=40, is_marked=True, in_database=50), Choice.DATABASE),
    "expired offsets": (Facts(in_database=50), Choice.DATABASE),
    "a restored database": (Facts(in_group=50, is_marked=True, in_database=20), Choice.DATABASE_BEHIND),
    "a new database": (Facts(in_group=50, is_marked=True, has_rows=False), Choice.DATABASE_BEHIND),
    "follow replaces a loop": (Facts(in_group=50), Choice.SOURCE),
    "a reset to an earlier offset": (Facts(in_group=0, in_database=50), Choice.SOURCE),
    "a reset to the same offset": (Facts(in_group=50, in_database=50), Choice.SOURCE),
    "a reset to a later offset": (Facts(in_group=90, in_database=50), Choice.SOURCE_AFTER_GAP),
    "a loop's group with a new table": (Facts(in_group=50, has_rows=False), Choice.SOURCE_AFTER_GAP),
    "a recreated topic": (Facts(in_database=50, is_other_topic=True), Choice.OTHER_TOPIC),
    "a copy with lower offsets": (Facts(in_group=0, in_database=50, is_other_topic=True), Choice.OTHER_TOPIC),
    "the same with an emptied table": (
        Facts(in_group=0, in_database=50, is_other_topic=True, has_rows=False),
        Choice.SOURCE,
    ),
    "a copy that contains the open windows, or a topic with only later windows": (
        Facts(in_group=0, in_database=50, is_other_topic=True, splits_an_open_row=False),
        Choice.SOURCE,
    ),
    "a copy with the same offsets": (Facts(in_group=50, in_database=50, is_other_topic=True), Choice.SOURCE),
    "a backup from before the move": (
        Facts(in_group=90, is_marked=True, in_database=50, is_other_topic=True),
        Choice.OTHER_TOPIC,
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_choice(case):
    """A marked offset is only a copy of the database's offset, and an unmarked offset is respected."""
    facts, expected = CASES[case]
    assert choose(facts) is expected


def test_each_choice_has_a_case_and_is_documented():
    """The specification uses the same names as the code."""
    page = (ROOT / "docs/development/progress-format.md").read_text(encoding="utf-8")
    section = page.partition("### On Kafka")[2].partition("\n#")[0]
    assert set(re.findall(r"^\| `([A-Z_]+)` \|", section, re.MULTILINE)) == set(Choice.__members__)
    assert {choice for _, choice in CASES.values()} == set(Choice)
