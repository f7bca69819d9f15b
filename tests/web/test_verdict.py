"""The first sentences of the page: each state of a flock has its own, with a reason and a remedy."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from flocktime.flock import ReferenceStatus
from flocktime.web._clocks import clock_rows, duration
from flocktime.web._verdict import Verdict
from tests.cli.statuses import ALONE
from tests.web.verdicts import GOOD, RUNBOOK, TOGETHER, verdict

HOUR_US = 3.6e9
AHEAD = replace(GOOD, name="payments:1", offset_us=HOUR_US)
WRONG_OS = replace(GOOD, name="payments:1", verdict="wrong", os_offset_us=-HOUR_US)
SILENT = replace(GOOD, name="stock:1", verdict="silent", offset_us=None)
NEW = replace(GOOD, verdict="listening")

IN_QUORUM = "They are within 2 µs of each other, measured to ±7 µs."


@pytest.mark.parametrize(
    ("found", "tone", "title", "reason", "remedy"),
    [
        (
            verdict(replace(ALONE, name="gateway", state="joining"), NEW, NEW),
            *("unknown", "The clocks are being compared."),
            *("This takes 3 to 20 seconds after the start of a member.", ""),
        ),
        (
            verdict(TOGETHER, SILENT, SILENT, voters=0),  # for a round after its own clock has jumped
            *("unknown", "The clocks are being compared."),
            *("This takes 3 to 20 seconds after the start of a member.", ""),
        ),
        (verdict(TOGETHER, GOOD, GOOD, GOOD), "good", "All 4 clocks agree.", IN_QUORUM, ""),
        (verdict(TOGETHER, GOOD, GOOD, GOOD, SILENT), "good", "4 clocks agree. 1 not heard.", IN_QUORUM, ""),
        (verdict(TOGETHER, GOOD, GOOD, GOOD, NEW), "good", "4 clocks agree. 1 without a vote.", IN_QUORUM, ""),
        (verdict(TOGETHER, GOOD), "good", "All 2 clocks agree.", IN_QUORUM, ""),
        (
            verdict(TOGETHER, GOOD, AHEAD, GOOD),
            *("wrong", "*payments:1* is 1 h ahead. The other 3 agree.", f"{IN_QUORUM} They outvote payments:1."),
            f"Correct the clock of its host, then restart its services. {RUNBOOK}",
        ),
        (
            verdict(TOGETHER, GOOD, WRONG_OS, GOOD),
            *("wrong", "The OS clock of *payments:1* is 1 h behind. The other 3 agree."),
            "The member's own clock follows the flock, but other programs on that host use the wrong time.",
            f"Correct the clock of its host. {RUNBOOK}",
        ),
        (
            verdict(TOGETHER, *[AHEAD] * 4, *[GOOD] * 5),
            *("wrong", "4 clocks are wrong: *payments:1, payments:1, payments:1 and 1 more*. The other 6 agree."),
            f"{IN_QUORUM} They outvote the wrong ones.",
            f"Correct the clocks of their hosts, then restart their services. {RUNBOOK}",
        ),
        (
            verdict(
                TOGETHER, *[replace(GOOD, offset_us=-HOUR_US)] * 3, state="degraded", offset_us=-HOUR_US, error_us=None
            ),
            *("wrong", "This clock, *gateway*, is 1 h ahead. The other 3 agree."),
            "They are within 1 µs of each other, measured to ±5 µs. They outvote this clock.",
            f"Correct the clock of this host, then restart its services. {RUNBOOK}",
        ),
        (
            verdict(TOGETHER, GOOD, GOOD, GOOD, suspects_itself=True, os_offset_us=HOUR_US),
            *("wrong", "The OS clock of *gateway* is 1 h ahead. The other 3 agree."),
            "The member's own clock follows the flock, but other programs on that host use the wrong time.",
            f"Correct the clock of this host. {RUNBOOK}",
        ),
        (
            verdict(replace(ALONE, name="gateway"), SILENT),
            *("unknown", "This clock, *gateway*, hears no other.", "It follows its OS clock."),
            "Check that other members are running, and check addresses, firewalls and keys.",
        ),
        (
            verdict(replace(ALONE, name="gateway", state="monitoring"), SILENT),
            *("unknown", "This clock, *gateway*, hears no other.", "It follows its OS clock."),
            "Check that other members are running, and check addresses, firewalls and keys.",
        ),
        (
            verdict(TOGETHER, SILENT, state="alone", voters=0, io={"datagrams_sent": 9}),
            *("unknown", "This clock, *gateway*, hears no other.", "It continues at the last known rate."),
            "9 datagrams were sent and no reply came. Check the addresses of the peers, firewalls and keys.",
        ),
        (
            verdict(TOGETHER, AHEAD, state="undecided", round=5),
            *("unknown", "The clocks are 1 h apart, and it is undecided which are right.", "Too few votes agree."),
            "Compare them with an independent clock and correct the wrong ones. It takes a majority to decide.",
        ),
        (
            verdict(replace(ALONE, name="gateway", state="monitoring"), *[replace(NEW, offset_us=-HOUR_US)] * 3),
            *("unknown", "The clocks are 1 h apart."),
            "Too few members vote to tell which clocks are right. Monitoring members do not vote.",
            "Run at least three members that synchronise their clocks.",
        ),
        (
            verdict(TOGETHER, GOOD, state="failed", io={"failure": "socket closed"}),
            *(
                "wrong",
                "This member, *gateway*, has stopped.",
                "The reason: socket closed. Its clock is no longer synchronised.",
            ),
            "Restart its process.",
        ),
        (
            verdict(TOGETHER, state="detached"),
            *("wrong", "This member, *gateway*, has stopped.", "This process is a fork of the member's process."),
            "Use Flock(..., page=PATH), or create the flock after the fork.",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) and value.endswith(".") else "",
)
def test_sentences(found: Verdict, tone: str, title: str, reason: str, remedy: str) -> None:
    """The title names the wrong clock and its distance, or says what is not known."""
    before, name, after = found.title
    assert (found.tone, f"{before}*{name}*{after}" if name else before + after) == (tone, title)
    assert (found.reason, found.remedy) == (reason, remedy)


def test_other_problems_are_listed() -> None:
    """Warnings of the status are shown too, except those that the sentences repeat."""
    found = verdict(TOGETHER, WRONG_OS, GOOD, GOOD, peers_error="ConnectionError: away", suspects_itself=True)
    assert found.warnings == ("the list of peers could not be updated: ConnectionError: away",)


def test_wrong_clocks_that_are_gone() -> None:
    """A clock whose distance is not known any more is not heard, and a warning still names it."""
    found = verdict(TOGETHER, GOOD, GOOD, GOOD, replace(AHEAD, verdict="wrong", offset_us=None))
    assert found.title[0] == "4 clocks agree. 1 not heard."
    assert "payments:1" in found.warnings[0]
    found = verdict(TOGETHER, SILENT, state="alone", offset_us=None, voters=0, suspects_itself=True)
    assert "".join(found.title) == "This clock, gateway, hears no other."
    assert found.warnings == ("this host's clock is probably wrong: it differs from most others",)


def test_clocks_that_are_right_again() -> None:
    """A clock that was set right is not called wrong, although members trust it only after 40 rounds."""
    healed = replace(GOOD, name="payments:1", verdict="wrong", os_offset_us=26.0)
    found = verdict(TOGETHER, GOOD, GOOD, healed, suspects_itself=True, os_offset_us=-26.0)
    assert ("".join(found.title), found.warnings) == ("All 4 clocks agree.", ())
    found = verdict(TOGETHER, GOOD, GOOD, replace(healed, offset_us=300.0))
    assert found.title == ("", "payments:1", " is 300 µs ahead. The other 3 agree.")


def test_before_the_first_synchronisation_no_clock_is_blamed() -> None:
    """A member that has just started may be the wrong one itself."""
    assert verdict(TOGETHER, AHEAD, GOOD, GOOD, state="joining", steering=False, round=5).tone == "unknown"


def test_peers_have_the_names_that_they_were_given_by() -> None:
    """The port is left out where the host name suffices. An address stays if its name has several."""
    names = (
        {"name": "payments.internal:7700", "addresses": ["10.0.0.1:7700"]},
        {"name": "mail:7700", "addresses": ["10.0.0.2:7700"]},
        {"name": "mail:7701", "addresses": ["10.0.0.2:7701"]},
        {"name": "flock:7700", "addresses": ["10.0.0.3:7700", "10.0.0.4:7700"]},
    )
    peers = [replace(GOOD, name=address) for name in names for address in name["addresses"]]
    shown = [row.name for row in clock_rows(replace(TOGETHER, peers=tuple(peers), names=names))[1:]]
    assert shown == ["payments.internal", "mail:7700", "mail:7701", "10.0.0.3:7700", "10.0.0.4:7700"]


@pytest.mark.parametrize(
    ("us", "text"),
    [
        (0.0, "0 µs"),
        (-4.4, "−4 µs"),
        (999.0, "+1 ms"),
        (42_590.0, "+42.6 ms"),
        (3_590e6, "+1 h"),
        (5400e6, "+1.5 h"),
        (86_400e6, "+1 day"),
        (-788_400_000e6, "−25 years"),
        (1e20, "+3,168,809 years"),
    ],
)
def test_durations(us: float, text: str) -> None:
    """The unit is the largest one that is filled, also after rounding."""
    assert duration(us, sign=True).replace("\xa0", " ") == text


@pytest.mark.parametrize(
    ("anchors", "distance_us", "title"),
    [
        ("absent", HOUR_US, "The whole flock is 1 h behind most OS clocks."),
        ("followed", -HOUR_US, "The whole flock is 1 h ahead of UTC."),
    ],
)
def test_a_flock_that_is_far_from_its_reference(anchors: Any, distance_us: float, title: str) -> None:
    """The page blames the flock and none of its hosts, and names the command."""
    peer = replace(GOOD, os_offset_us=distance_us)
    reference = ReferenceStatus(anchors, distance_us, clocks=4, agreeing=4, confirming=0)
    found = verdict(TOGETHER, peer, peer, peer, os_offset_us=distance_us, reference_us=distance_us, reference=reference)
    assert (found.tone, "".join(found.title)) == ("wrong", title)
    assert found.remedy.endswith("run flocktime move.")


@pytest.mark.parametrize("page", [None, "/run/flocktime/page"])
def test_timestamps_in_the_future_are_the_headline(page):
    """The page does not look healthy, although all clocks agree. A host page changes the remedy."""
    found = verdict(TOGETHER, GOOD, GOOD, timestamps_ahead_us=HOUR_US, page=page)
    assert (found.tone, "".join(found.title)) == ("wrong", "The timestamps of gateway are 1 h in the future.")
    assert found.remedy.startswith("Other hosts may reject this member's timestamps")
    assert ("a restart does not help" in found.remedy) == (page is not None)
    assert found.warnings == ()


@pytest.mark.parametrize(("state", "peer"), [("alone", SILENT), ("joining", NEW), ("synchronised", WRONG_OS)])
def test_timestamps_in_the_future_hide_no_other_problem(state, peer):
    """The headline stays, the tone calls for action, and a warning describes the timestamps."""
    found = verdict(TOGETHER, peer, state=state, timestamps_ahead_us=HOUR_US)
    assert (found.tone, found.title) == ("wrong", verdict(TOGETHER, peer, state=state).title)
    assert any(text.startswith("timestamps are 3,600.000 s ahead") for text in found.warnings)


def test_a_small_lead_is_only_a_warning():
    """Real time catches up with a lead of five seconds before an operator could act."""
    found = verdict(TOGETHER, GOOD, GOOD, timestamps_ahead_us=5_000_000)
    assert found.tone == "good"
    assert found.warnings[0].startswith("timestamps are 5")
