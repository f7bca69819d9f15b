"""What the page asks for: the judgement, the clocks, and their last 15 minutes."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any, cast

import pytest

from flocktime import Clock
from flocktime.flock import Flock, FlockStatus, ReferenceStatus
from flocktime.web import _history as module
from flocktime.web._history import History
from tests.cli.statuses import ALONE, FULL, PEER

HOUR_US = 3.6e9
RIGHT = replace(PEER, verdict="good", offset_us=0.0, os_offset_us=None, os_clock_us=0.0)
JOINED = replace(ALONE, state="synchronised", steering=True, voters=3, offset_us=0.0, os_offset_us=0.0, peers=(RIGHT,))


class Watched:
    """A flock whose status the test sets."""

    def __init__(self, status: FlockStatus) -> None:
        self.now = status
        self.clock = Clock()

    def status(self) -> FlockStatus:
        return self.now


@pytest.fixture(autouse=True)
def _no_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """The tests take the samples themselves."""
    monkeypatch.setattr(module, "_run", lambda history: None)


@pytest.fixture
def seconds(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The time, which the test moves."""
    now = [1000.0]
    monkeypatch.setattr(module, "monotonic", lambda: now[0])
    return now


def answer(history: History, query: str) -> dict[str, Any]:
    return dict(json.loads(history.respond(query).body))


def test_samples_are_sent_once(seconds: list[float]) -> None:
    """A page asks for the samples after its latest one. Old samples are forgotten."""
    flock = Watched(replace(FULL, offset_us=0.0, peers=(replace(PEER, offset_us=1.25),)))
    history = History(cast(Flock, flock))
    for _ in range(1000):
        history._sample()
        seconds[0] += 1
    (run,) = answer(history, "after=0")["history"]
    assert run["keys"] == ["", PEER.name]
    assert [row[0] for row in run["rows"]] == list(range(1_100_000, 2_000_000, 1000))
    assert run["rows"][0][1:] == [-2_500_000.0, 1234.5, 1.2, 54.6]
    assert [row[0] for run in answer(history, "after=1997000")["history"] for row in run["rows"]] == [
        1_998_000,
        1_999_000,
    ]


def test_a_clock_that_begins_to_follow_the_flock() -> None:
    """Its line is interrupted until it shows whether its OS clock is still wrong, and does not seem right meanwhile."""
    good = replace(PEER, offset_us=0.0, verdict="good")
    ahead, wrong = replace(good, offset_us=3.6e9), replace(good, verdict="wrong", os_offset_us=3.6e9)
    flock = Watched(FULL)
    history = History(cast(Flock, flock))
    for number, peer in enumerate([ahead, *[good] * 9, wrong, *[good] * 15]):
        flock.now = replace(FULL, offset_us=0.0, suspects_itself=False, round=number, peers=(peer,))
        history._sample()
    offsets = [dict(zip(keys, values[::2], strict=True))[PEER.name] for _, keys, values in history._samples]
    assert offsets == [3.6e9, *[None] * 9, 3.6e9, *[None] * 14, 0.0]


def test_large_flocks() -> None:
    """The page gets fifty clocks at most, the wrong ones first, and the number of the others."""
    good = tuple(replace(PEER, name=f"10.0.0.{number}:1", offset_us=0.0, verdict="good") for number in range(200))
    flock = Watched(replace(FULL, offset_us=0.0, suspects_itself=False, peers=(*good, PEER)))
    history = History(cast(Flock, flock))
    history._sample()
    found = answer(history, "after=0")
    assert (len(found["clocks"]), found["more"], found["clocks"][0]["key"]) == (50, 152, PEER.name)
    assert len(found["history"][0]["keys"]) == 50


@pytest.mark.parametrize("query", ["after=", "after=-1", "after=x", "before=1", "after=1&after=2", "after=" + "9" * 30])
def test_other_queries(query: str) -> None:
    """They are refused with the form that is allowed."""
    history = History(cast(Flock, Watched(FULL)))
    response = history.respond(query)
    assert response.status == 400
    assert response.body.startswith(b"the query must be after=MILLISECONDS, not '")


def test_the_whole_status() -> None:
    """Without a query, the answer is the status of the flock, with further values of the server."""
    history = History(cast(Flock, Watched(FULL)))
    assert json.loads(history.respond(feed=True).body) == json.loads(json.dumps(FULL.as_dict())) | {"feed": True}


def chart_line(key, statuses):
    """Return the offsets that a browser receives for one clock, given the status of each round."""
    flock = Watched(ALONE)
    history = History(flock)
    for number, status in enumerate(statuses):
        flock.now = replace(status, round=number)
        history._sample()
    runs = answer(history, "after=0")["history"]
    return [row[1 + 2 * run["keys"].index(key)] for run in runs for row in run["rows"]]


@pytest.mark.parametrize("os_us", [-HOUR_US, 3 * JOINED.max_drift_us])
def test_a_peer_that_was_always_wrong_does_not_jump(os_us):
    """A peer follows the flock from the first sample. Its line starts only when its OS clock is reported."""
    peer = replace(RIGHT, os_clock_us=os_us)
    unreported = replace(JOINED, peers=(peer,))
    reported = replace(JOINED, peers=(replace(peer, verdict="wrong", os_offset_us=os_us),))
    assert chart_line(PEER.name, [unreported] * 20 + [reported]) == [None] * 20 + [os_us]


@pytest.mark.parametrize("rounds_alone", [1, 40])
@pytest.mark.parametrize("os_us", [-HOUR_US, 1.5 * JOINED.max_drift_us])
def test_a_member_that_was_always_wrong_does_not_jump_on_its_own_page(os_us, rounds_alone):
    """The member is not drawn at 0 before it hears the flock, or before it reports its OS clock."""
    unreported = replace(JOINED, os_offset_us=os_us)
    reported = replace(unreported, suspects_itself=True)
    assert chart_line("", [ALONE] * rounds_alone + [unreported, reported]) == [None] * rounds_alone + [None, os_us]


def test_the_gap_ends_without_a_report():
    """Without a majority of OS clocks, no OS clock is reported. The hosts still get their lines."""
    status = replace(JOINED, peers=(replace(RIGHT, os_clock_us=HOUR_US),))
    assert chart_line(PEER.name, [status] * 31) == [None] * 30 + [0.0]


def test_the_gap_ends_without_a_vote():
    """Monitors never vote, so their chart eventually shows the distances from this member's clock."""
    status = replace(ALONE, state="monitoring", peers=(replace(RIGHT, verdict="listening", offset_us=HOUR_US),))
    assert chart_line(PEER.name, [status] * 31) == [None] * 30 + [HOUR_US]


def test_a_wrong_member_draws_its_right_peers():
    """The peers' OS clocks are far from this member's clock, but not from the flock, so their lines have no gap."""
    peer = replace(RIGHT, offset_us=-HOUR_US, os_clock_us=-HOUR_US)
    status = replace(JOINED, state="degraded", offset_us=-HOUR_US, peers=(peer,))
    assert chart_line(PEER.name, [status]) == [0.0]


@pytest.mark.parametrize("os_us", [0.0, HOUR_US])
def test_an_os_clock_that_will_not_be_reported_has_no_gap(os_us):
    """If the flock is far from most OS clocks, an OS clock may agree with either time."""
    reference = ReferenceStatus("absent", HOUR_US, clocks=4, agreeing=3, confirming=0)
    status = replace(JOINED, reference=reference, peers=(replace(RIGHT, os_clock_us=os_us),))
    assert chart_line(PEER.name, [status]) == [0.0]
