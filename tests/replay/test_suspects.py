"""The process with the wrong wall clock is named with bounds of its offset, or none if the log does not tell."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from flocktime.replay import Diagnosis, Suspect

from .logs import replayed
from .systems import HOSTS, SECOND, Clock, System
from .test_deskew import as_zipkin

START = datetime(2026, 1, 1, tzinfo=UTC)
ALL_PAIRS = [(one, other) for one in "abcd" for other in "abcd" if one != other]


def conversation(offsets_ms: dict[str, float], messages: list[tuple[str, str]], *, travel_ms: float = 1) -> str:
    """A log of messages from sender to receiver, one after the other. The wall times of a host are off by its offset."""
    clocks: dict[str, dict[str, int]] = {host: {} for host in offsets_ms}
    rows, true_ms = [], 0.0

    def log(host: str, text: str) -> None:
        clocks[host][host] = clocks[host].get(host, 0) + 1
        wall = START + timedelta(milliseconds=true_ms + offsets_ms[host])
        rows.append(f"{wall:%Y-%m-%d %H:%M:%S.%f} {text}\n{host} {json.dumps(clocks[host])}\n")

    for sender, receiver in messages:
        true_ms += 10
        log(sender, "sends")
        true_ms += travel_ms
        clocks[receiver] |= {host: max(count, clocks[receiver].get(host, 0)) for host, count in clocks[sender].items()}
        log(receiver, "receives")
    return "".join(rows)


def diagnosed(text: str) -> Diagnosis:
    return replayed(text).diagnosis


def test_good_clocks_are_not_suspected() -> None:
    """Without an inversion no process is named."""
    found = diagnosed(conversation(dict.fromkeys("abcd", 0.0), ALL_PAIRS))
    assert (found.between, found.suspects) == (0, [])
    assert str(found) == "no wrong clock is evident: no inversion between processes"


def test_spans_that_were_recorded_late_accuse_no_clock() -> None:
    """If all clocks can be right, the sentence says so, and where the inversions come from."""
    found = diagnosed(as_zipkin(System(seed=3, late=0.1).run(60, 60)))
    assert (found.suspects, found.is_late) == ([], True)
    assert re.fullmatch(
        r"no clock is wrong by more than a few ms as far as the messages show: \d+ inversions between \d+ pairs of "
        r"processes, by up to [\d.]+ ms, look like spans that were recorded late",
        str(found),
    )


@pytest.mark.parametrize("host", "abcd")
@pytest.mark.parametrize("offset", [-70, 70])
def test_one_wrong_clock_among_four_is_named(host: str, offset: int) -> None:
    """The process that is on the same side of every inversion is named, and the bounds enclose its offset."""
    found = diagnosed(conversation(dict.fromkeys("abcd", 0.0) | {host: offset}, ALL_PAIRS * 3))
    (suspect,) = found.suspects
    assert (suspect.process, suspect.ahead) == (host, offset > 0)
    assert suspect.explained == found.between > 0
    assert suspect.at_most_us is not None
    assert 60_000 <= suspect.at_least_us < 70_000 < suspect.at_most_us <= 80_000
    assert str(found).startswith(f"{host} is {'ahead of' if offset > 0 else 'behind'} ")


def test_the_bounds_are_exact() -> None:
    """With an offset of 70 ms, a message that took 1 ms shows at least 69 ms, and one in return at most 71 ms."""
    found = diagnosed(conversation({"a": 0, "b": -70}, [("a", "b"), ("b", "a")]))
    assert [(suspect.at_least_us, suspect.at_most_us) for suspect in found.suspects] == [(69_000, 71_000)] * 2


def test_of_two_processes_either_may_be_wrong() -> None:
    """Two processes alone cannot tell which clock is wrong, so both are named."""
    found = diagnosed(conversation({"a": 0, "b": -70}, [("a", "b")] * 4))
    assert {(suspect.process, suspect.ahead) for suspect in found.suspects} == {("a", True), ("b", False)}
    assert all(suspect.at_most_us is None for suspect in found.suspects)
    assert str(found) == "b is behind a, or a is ahead of b, by at least 69.000 ms: that explains 4 of 4 inversions"


@pytest.mark.parametrize("offset_us", [-70_000, 70_000])
def test_of_two_hosts_either_may_be_wrong(offset_us: int) -> None:
    """Services on one host share its clock, so they cannot outvote another host."""
    rows = []
    for number in range(20):
        client = {"traceId": f"{number + 1}", "id": "1", "kind": "CLIENT", "duration": 900}
        client |= {"timestamp": 1_790_000_000_000_000 + number * 1_000_003}
        server = client | {"kind": "SERVER", "timestamp": client["timestamp"] + 300 + offset_us, "duration": 300}
        rows.append(client | {"localEndpoint": {"serviceName": ["shop", "mail"][number % 2], "ipv4": "10.0.0.1"}})
        rows.append(server | {"localEndpoint": {"serviceName": "stock", "ipv4": "10.0.0.2"}})
    found = diagnosed(json.dumps(rows))
    assert found.is_either
    assert {(suspect.process == "stock", suspect.ahead) for suspect in found.suspects} == {
        (True, offset_us > 0),
        (False, offset_us < 0),
    }
    assert "that explains 20 of 20 inversions" in str(found)


@pytest.mark.parametrize("offset", [-70, 70])
def test_other_clocks_decide_between_two(offset: int) -> None:
    """If a wrong clock was compared with one other only, the one that agrees with the rest is not suspected."""
    found = diagnosed(conversation({"a": 0, "b": offset, "c": 0}, [("a", "b"), ("b", "a"), ("a", "c"), ("c", "a")]))
    assert [(suspect.process, suspect.ahead) for suspect in found.suspects] == [("b", offset > 0)]


def test_two_wrong_clocks_are_not_one_suspect() -> None:
    """If no process explains more than half of the inversions, none is named; their number and size are."""
    found = diagnosed(conversation({"a": 0, "b": -70, "c": 0, "d": -50}, [("a", "b"), ("c", "d")]))
    assert found.suspects == []
    assert (
        str(found) == "no single wrong clock is evident: 2 inversions between 2 pairs of processes, by up to 69.000 ms"
    )


def test_an_offset_that_changes() -> None:
    """Bounds that contradict each other mean that the offset changed, and the sentence says so."""
    text = conversation({"a": 0, "b": -70}, [("a", "b")])
    later = '2026-01-01 00:00:01.0 sends\nb {"a":1,"b":2}\n2026-01-01 00:00:01.001 receives\na {"a":2,"b":2}\n'
    assert "at one time (the offset changes within the log)" in str(diagnosed(text + later))


def test_a_log_without_times_has_no_suspects() -> None:
    """Without wall times no clock is judged, whatever the order of the lines is."""
    found = diagnosed('b {"a":1, "b":1}\nx\na {"a":1}\ny\n')
    assert str(found) == "the log has no wall times, so no clock can be judged"


def test_a_clock_that_steps_back_is_counted_apart() -> None:
    """An inversion within one process is not evidence of an offset between processes."""
    found = diagnosed('2026-01-01 00:00:01 x\na {"a":1}\n2026-01-01 00:00:00 y\na {"a":2}\n')
    assert (found.between, found.within, found.suspects) == (0, 1, [])
    assert str(found).endswith("; 1 within one process, which no offset explains")


def test_nothing_compared_is_no_all_clear() -> None:
    """Without a message whose ends both have a wall time, the sentence says that no clocks were compared."""
    for text in (
        '2026-01-01 00:00:01 x\na {"a":1}\n2026-01-01 00:00:02 y\nb {"b":1}\n',
        '[{"traceId": "1", "id": "2", "timestamp": 5}, {"traceId": "2", "id": "2", "timestamp": 5}]',
    ):
        found = diagnosed(text)
        assert (found.compared, found.suspects) == (0, [])
        assert str(found) == "no clocks were compared: no message between processes has a wall time at both ends"


def test_a_process_that_was_not_compared_is_named() -> None:
    """Good clocks of some processes are no all-clear for the others."""
    text = conversation({"a": 0, "b": 0}, [("a", "b"), ("b", "a")])
    found = diagnosed(text + "".join(f'2031-01-01 00:00:00 x\n{host} {{"{host}":1}}\n' for host in "cdef"))
    assert (found.compared, found.not_compared) == (2, ["c", "d", "e", "f"])
    assert str(found) == (
        "no wrong clock is evident: no inversion between processes; not compared with any other: c, d, e and 1 more"
    )


@pytest.mark.parametrize("unit_us", [1_000, 1_000_000])
def test_differences_below_the_resolution_accuse_no_clock(unit_us: int) -> None:
    """A service that reports whole milliseconds or seconds seems early by up to one unit. More than that is evidence."""

    def trace(behind_us: int) -> str:
        rows = []
        for number in range(5):
            start = 1_790_000_000_000_000 + number * 3_000_000 + unit_us * 7 // 10 + number
            call = {"traceId": f"{number + 1}", "id": "1"}
            at_server = (start + 1 - behind_us) // unit_us * unit_us
            rows.append(call | {"kind": "CLIENT", "timestamp": start, "localEndpoint": {"serviceName": "a"}})
            rows.append(call | {"kind": "SERVER", "timestamp": at_server, "localEndpoint": {"serviceName": "b"}})
        return json.dumps(rows)

    good, wrong = diagnosed(trace(0)), diagnosed(trace(unit_us))
    assert (good.below_resolution, good.between, good.suspects) == (5, 0, [])
    assert (
        str(good) == "no wrong clock is evident: 5 inversions between processes, not larger than the log's resolution"
    )
    assert (wrong.below_resolution, wrong.between) == (0, 5)
    assert [suspect.process for suspect in wrong.suspects] == ["b", "a"]


def test_round_starts_are_no_resolution() -> None:
    """A process whose spans start at whole seconds by chance, but last fractions of one, has no clock of whole seconds."""
    rows = []
    for number in range(5):
        call = {"traceId": f"{number + 1}", "id": "1", "duration": 20_003}
        start = 1_790_000_000_000_000 + number * 3_000_000
        rows.append(call | {"kind": "CLIENT", "timestamp": start, "localEndpoint": {"serviceName": "a"}})
        rows.append(call | {"kind": "SERVER", "timestamp": start - 79_001, "localEndpoint": {"serviceName": "b"}})
    found = diagnosed(json.dumps(rows))
    assert (found.below_resolution, found.between) == (0, 5)


def test_all_inversions_are_mentioned() -> None:
    """The sentence about a wrong clock also counts the inversions that are too small to be evidence."""
    text = conversation({"a": 0, "b": -70, "c": 0}, [("a", "b"), ("b", "a")])
    small = '2026-01-01 00:00:02.9 x\nd {"d":1}\n2026-01-01 00:00:02 y\ne {"e":1, "d":1}\n'
    assert str(diagnosed(text + small)).endswith("1 of 1 inversion; 1 more not larger than the log's resolution")


def test_the_resolution_of_written_times() -> None:
    """A log that writes seconds without a fraction has a resolution of 1 s, even if only one time is in it."""
    text = '2026-01-01 00:00:01.9 sends\na {"a":1}\n2026-01-01 00:00:01 receives\nb {"a":1, "b":1}\n'
    assert diagnosed(text).suspects == []
    assert diagnosed(text.replace(":01 receives", ":01.1 receives")).suspects != []


def test_an_offset_like_that_of_a_time_zone_is_marked() -> None:
    """A process that writes local time without its zone seems hours off. The sentence says what the reason may be."""
    assert "(perhaps a time zone" in str(
        diagnosed(conversation({"a": 0, "b": -7_200_000}, ALL_PAIRS[:1] + [("b", "a")]))
    )
    assert "(perhaps a time zone" not in str(
        diagnosed(conversation({"a": 0, "b": -7_300_000}, [("a", "b"), ("b", "a")]))
    )


def test_evidence_from_responses_alone_is_marked() -> None:
    """Some servers end their span after the response has left. One does not accuse a clock; many are marked in the sentence."""

    def call(number: int, start: int, duration: int) -> list[dict[str, Any]]:
        half, at = {"traceId": f"{number}", "id": "1"}, number * 1_000_000
        client = {"kind": "CLIENT", "timestamp": at + 100, "duration": 9_001, "localEndpoint": {"serviceName": "a"}}
        server = {
            "kind": "SERVER",
            "timestamp": at + start,
            "duration": duration,
            "localEndpoint": {"serviceName": "b"},
        }
        return [half | client, half | server]

    one = diagnosed(json.dumps(call(1, 110, 60_000)))
    assert (one.between, one.suspects) == (1, [])
    assert str(one).endswith("by up to 51.009 ms; more traces may show one")
    late = diagnosed(json.dumps([half for number in range(1, 6) for half in call(number, 6_100, 8_000 + number)]))
    assert [suspect.only_responses for suspect in late.suspects] == [True, True]
    assert "(judged by responses alone, which some servers record late)" in str(late)
    early = diagnosed(json.dumps(call(1, 90, 40)))
    assert [suspect.only_responses for suspect in early.suspects] == [False, False]
    assert [(suspect.at_least_us, suspect.at_most_us) for suspect in early.suspects] == [(10, 9_101 - 130)] * 2


def test_several_wrong_clocks_are_named() -> None:
    """All clocks that are wrong are named, each with the clock from which it differs most."""
    offsets = {"a": 0.0, "b": 0.0, "c": 0.0, "d": 0.0, "e": -70.0, "f": 5_000.0}
    pairs = [(one, other) for one in offsets for other in offsets if one != other]
    found = diagnosed(conversation(offsets, pairs))
    assert [(suspect.process, suspect.ahead) for suspect in found.suspects] == [("e", False), ("f", True)]
    assert not found.is_either
    assert "e is behind f, by 5.069 to 5.071 s, and f is ahead of e, by 5.069 to 5.071 s" in str(found)


def test_two_clocks_that_agree_are_no_alternatives() -> None:
    """If both may be right and all others wrong, neither of them is named."""
    slept = dict.fromkeys({*HOSTS} - {"gateway", "catalog"}, Clock(-SECOND))
    system = System(3, slept).run(30, 60)
    system.spans = [span for span in system.spans if span.host != "worker"]  # seven clocks against two
    assert replayed(as_zipkin(system)).diagnosis.suspects == []


def test_bounds_that_round_to_the_same_number_are_printed_once() -> None:
    """A range such as "3.000 to 3.000 s" would look like a mistake."""
    assert Suspect("stock", False, 1, "shop", 2_999_900, 3_000_100, False).amount() == "by 3.000 s"
