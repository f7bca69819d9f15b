"""The text of a status: values with units, and a sentence for each problem."""

from __future__ import annotations

import io
from dataclasses import replace
from typing import Any

import pytest

from flocktime.cli._shared.status_text import ppm, status_table, summary
from flocktime.flock import Flock, new_key
from flocktime.flock._problems import problems, span
from tests.cli.statuses import ALONE, FULL, PEER
from tests.flock.flocks import ROUND_S
from tests.waiting import until


def test_every_problem_is_reported() -> None:
    """Wrong clocks, timestamps from the future, DNS and network errors: each has its warning."""
    text = "\n".join(problems(FULL).values())
    for message in (
        "wrong clocks: 10.0.0.3:7700 (node 00000000002a, 788400000.000000 s ahead)",
        "this host's clock is probably wrong: it is 2.500 s behind most others",
        "timestamps are 788,400,000.000 s ahead of the clock",
        "ConnectionError: away",
        "flock.local:7700: no such host",
        "Network is unreachable",
    ):
        assert message in text
    rows = dict(summary(FULL))
    assert rows["clock"] == "1.2 us ahead of the flock (± 1.2 ms)"
    assert rows["UTC"] == "1.5 ms ahead of the flock (± 300.0 us)"
    assert rows["time"] == "2026-11-23 01:57:54.12 UTC, epoch 3"
    assert rows["OS clock"] == "2.500 s behind the flock"


def test_a_wrong_os_clock_is_named() -> None:
    """The text says that the OS clock is wrong, and by how much."""
    peer = replace(PEER, offset_us=1.5, os_offset_us=-3600e6)
    (warning,) = problems(replace(ALONE, peers=(peer,))).values()
    assert warning == "wrong clocks: 10.0.0.3:7700 (node 00000000002a, OS clock 3600.000000 s behind)"


@pytest.mark.parametrize(
    ("offset_us", "os_offset_us", "distance"),
    [
        (0.0, 3600e6, "is 3,600.000 s ahead of"),
        (3600e6, 0.0, "is 3,600.000 s behind"),
        (-2000.0, 0.0, "is 2.0 ms ahead of"),
        (None, None, "differs from"),
    ],
)
def test_a_member_says_how_wrong_its_own_host_is(
    offset_us: float | None, os_offset_us: float | None, distance: str
) -> None:
    """The amount and direction are those of the OS clock, even if timestamps already follow the others."""
    status = replace(ALONE, suspects_itself=True, offset_us=offset_us, os_offset_us=os_offset_us)
    (warning,) = problems(status).values()
    assert warning == f"this host's clock is probably wrong: it {distance} most others"


@pytest.mark.parametrize(
    ("counters", "message"),
    [
        ({"unknown_key": 7}, "packets refused: 7 signed with an unknown key. All"),
        ({"forged": 7}, "packets refused: 7 with a wrong signature. All"),
        ({"unauthenticated": 7}, "packets refused: 7 not signed. All"),
        ({"version": 7}, "packets refused: 7 with an unsupported packet version. All"),
        ({"unknown_key": 2, "malformed": 3}, "packets refused: 2 signed with an unknown key, 3 malformed. All"),
    ],
)
def test_refused_packets_are_reported(counters: dict[str, int], message: str) -> None:
    """While no peer is heard, the warning counts the reasons."""
    peers = (replace(PEER, verdict="silent"),)
    status = replace(ALONE, counters={"received": 9, **counters}, peers=peers, io={"datagrams_sent": 9})
    (warning,) = problems(status).values()
    assert message in warning
    heard = replace(ALONE, counters=counters, peers=(replace(PEER, verdict="good"),))
    assert problems(heard) == {}


def test_senders_of_refused_packets_are_named() -> None:
    """A healthy member says whose packets it refuses and why, the latest first. So does one that hears no peer."""
    said = (
        "packets were refused from 10.0.0.9:7700 (31 with a wrong signature), 10.0.0.8:7700 (7 not signed). All members"
    )
    assert problems(FULL)["refused"].startswith(said)
    alone = problems(replace(FULL, peers=()))
    assert alone["silence"].startswith(f"no peer is heard, and {said}")
    assert "refused" not in alone
    many = tuple(replace(FULL.refused[0], address=f"10.0.0.{number}:7700") for number in range(16))
    assert "10.0.0.4:7700 (7 not signed) and 11 more" in problems(replace(FULL, refused=many))["refused"]


def test_a_silent_peer_is_not_heard() -> None:
    """A peer with a wrong clock keeps this verdict after it was stopped, but it does not count as heard."""
    gone = replace(PEER, offset_us=None, error_us=None, silent_rounds=160)
    status = replace(FULL, peers=(PEER, gone))
    assert dict(summary(status))["peers"] == "1 of 2 heard, 4 voted"
    assert "10.0.0.3:7700 (node 00000000002a, not heard lately)" in problems(status)["wrong", (PEER.name, PEER.name)]
    assert "no peer is heard" in problems(replace(status, peers=(gone,)))["silence"]


@pytest.mark.parametrize(
    ("width", "headings"),
    [
        (120, ["peer", "state", "offset", "error", "delay", "rate", "voted", "verdict"]),
        (80, ["peer", "state", "offset", "error", "voted", "verdict"]),
        (50, ["peer", "offset", "verdict"]),
        (24, ["peer"]),
    ],
)
def test_a_narrow_terminal_shows_whole_names(width: int, headings: list[str]) -> None:
    """Columns are left out instead, the least important ones first."""
    rich = pytest.importorskip("rich.console")
    name = "192.168.100.200:17700"
    screen = rich.Console(width=width, file=io.StringIO())
    screen.print(status_table(replace(FULL, peers=(replace(PEER, name=name, offset_us=12.5),))))
    *_, heading, row = screen.file.getvalue().splitlines()
    assert heading.split() == headings
    assert row.split()[0] == name


@pytest.mark.parametrize(
    ("changed", "is_reported"),
    [
        ({}, True),
        ({"counters": {"received": 3, "own": 3}}, True),
        ({"counters": {"received": 3, "own": 2}}, False),
        ({"round": 9}, False),
        ({"io": {"datagrams_sent": 0}}, False),
        ({"io": {}}, False),
    ],
)
def test_missing_replies_are_reported(changed: dict[str, Any], is_reported: bool) -> None:
    """Only after some rounds in which requests were sent and no packet of another member arrived."""
    found = problems(replace(ALONE, **{"io": {"datagrams_sent": 40}, **changed})).values()
    assert [warning.startswith("40 datagrams were sent and no reply came") for warning in found] == [True] * is_reported


@pytest.mark.parametrize(
    ("others", "changed", "is_reported"),
    [
        (1, {}, True),
        (2, {}, False),  # one of three pods was replaced
        (3, {}, False),
        (1, {"round": 59}, False),  # the flock starts
        (0, {"io": {"datagrams_sent": 240}}, False),  # another warning says why
    ],
)
def test_a_member_without_a_quorum_says_so(others: int, changed: dict[str, Any], is_reported: bool) -> None:
    """After a minute with fewer than two others. An address that is silent, or has the name of another, does not count."""
    peers = [replace(PEER, verdict="good", origin=number, offset_us=0.0) for number in range(others)]
    silent = replace(PEER, verdict="silent", origin=9, offset_us=None, silent_rounds=60)
    status = replace(ALONE, **{"state": "synchronised", "round": 60, "peers": (*peers, *peers[:1], silent), **changed})
    texts = [text for text in problems(status).values() if "is cut off" not in text]
    said = f"other members heard in 60 rounds: {others}. "
    assert [text.startswith(said) and "have stopped answering" in text for text in texts] == [True] * is_reported


def test_both_members_report_a_wrong_key() -> None:
    """One refuses packets, the other gets no reply."""
    given = {"round": ROUND_S, "anchor": False}
    with Flock("127.0.0.1:0", key=new_key(1), name="right", **given) as right:  # type: ignore[arg-type]
        peers = [str(right.address)]
        with Flock("127.0.0.1:0", peers, key=new_key(2), name="wrong", **given) as wrong:  # type: ignore[arg-type]
            until(lambda: any("signed with an unknown key" in each for each in problems(right.status()).values()))
            until(lambda: any("no reply came" in each for each in problems(wrong.status()).values()))


def test_nothing_is_compared_with_an_unknown_flock() -> None:
    """While no peer votes, neither the clock nor the OS clock has an offset to the flock, also in the metrics."""
    with Flock("127.0.0.1:0") as flock:
        until(lambda: flock.status().round)
        rows, metrics = dict(summary(flock.status())), flock.metrics()
    assert rows["clock"].startswith("unknown offset to the flock")
    assert "OS clock" not in rows
    assert not [name for name in metrics if "offset" in name]


@pytest.mark.parametrize(
    ("us", "text"),
    [
        (None, "-"),
        (0.0, "0.0 us"),
        (999.94, "999.9 us"),
        (999.95, "1.0 ms"),
        (-999_949.0, "-999.9 ms"),
        (1e6, "1.000 s"),
    ],
)
def test_units(us: float | None, text: str) -> None:
    """A duration has a suitable unit, also after rounding."""
    assert span(us) == text


def test_unknown_values() -> None:
    """Unknown rates and times, and times beyond the calendar, have a text."""
    times = [dict(summary(replace(FULL, time_us=us)))["time"] for us in (1 << 63, None)]
    assert times == ["after the year 9999, epoch 3", "none before the first synchronisation, epoch 3"]
    assert ppm(None) == "-"
