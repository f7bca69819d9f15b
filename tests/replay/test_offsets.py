"""Wrong clocks are found from causes and effects alone, and right ones stay, whatever habits servers and clients have."""

# pytest: slow

from __future__ import annotations

import re
from random import Random

import pytest

from flocktime.replay._skew.evidence import Evidence, Process
from flocktime.replay._skew.fits import FOREVER, Segment, is_probable
from flocktime.replay._skew.offsets import Offsets, solve

from .systems import HOSTS, MS, SECOND, Clock, System

HOUR = 3600 * SECOND


def habits(draw: Random) -> dict[str, object]:
    """Habits of servers and clients that look like wrong clocks."""
    return {
        "late": draw.choice([0, 0.1, 0.3]),
        "closes_ns": draw.choice([0, 0, MS // 2, 3 * MS // 2, 5 * MS // 2]),
        "patience_ns": draw.choice([HOUR, 60 * MS, 15 * MS, 6 * MS]),
        "whole_ms": tuple(draw.sample(HOSTS, draw.choice([0, 0, 1, 3, len(HOSTS)]))),
    }


def solved(system: System, reference: str | None = None) -> Offsets:
    """The corrections of a system, also for single traces."""
    found = solve(system.evidence(), reference)
    for trace, cause, effect, edge in system.edges() if found.was_set else ():
        found.settle(trace, cause, effect, edge)
    return found


def off(system: System, found: Offsets) -> float:
    """The share of spans that start more than 1 ms from the true time after the correction."""
    wrong = 0
    for span in system.spans:
        wrong += abs(span.start_ns + found.by_ns(span.host, span.trace, span.start_ns) - span.true_ns) > MS
    return wrong / len(system.spans)


def test_right_clocks_stay(rng: Random, campaign: bool) -> None:
    """If all clocks are right, no span is moved."""
    for _ in range(1000 if campaign else 30):
        seed = rng.getrandbits(32)
        draw = Random(seed)
        system = System(seed, **habits(draw)).run(draw.choice([10, 50, 200]), draw.choice([5, 60, 3600]))
        assert solve(system.evidence()).moves == {}, f"seed {seed}"


def test_wrong_clocks_are_corrected(rng: Random, campaign: bool) -> None:
    """One or two clocks that are wrong by 15 ms to an hour are corrected to within a millisecond, and no other moves."""
    for _ in range(300 if campaign else 15):
        seed = rng.getrandbits(32)
        draw = Random(seed)
        wrong = draw.sample(HOSTS[:-1], k=draw.choice([1, 2]))  # all but the last take part in calls
        clocks = {host: Clock(draw.choice([-1, 1]) * round(15 * MS * 240_000 ** draw.random())) for host in wrong}
        system = System(seed, clocks, late=0.1).run(300, 60)
        found = solved(system)
        assert found.moves.keys() <= clocks.keys(), f"seed {seed}"
        assert off(system, found) <= 0.01, f"seed {seed}"


@pytest.mark.parametrize("clock", [
    Clock(0, ppm=50),
    Clock(-20 * MS, ppm=-100),
    Clock(steps=((200, -5 * SECOND),)),
    Clock(steps=((200, 300 * MS), (400, -300 * MS))),
    Clock(0, 100, steps=tuple((100 * number, -10 * MS) for number in range(1, 6))),
])  # fmt: skip
@pytest.mark.parametrize("host", ["gateway", "orders", "stock"])
def test_clocks_that_change(host: str, clock: Clock) -> None:
    """A clock that gains, loses or is set while recording gets a correction for each time, and no other clock moves."""
    system = System(7, {host: clock}).run(1000, 600)
    found = solved(system)
    assert found.moves.keys() == {host}
    assert off(system, found) <= 0.002


@pytest.mark.parametrize("host", ["gateway", "orders", "stock"])
def test_a_clock_that_gains_all_day(host: str) -> None:
    """It is corrected although it gains more between two calls than these take, and no other clock moves."""
    system = System(7, {host: Clock(ppm=50)}, late=0.3).run(500, 86_400)
    found = solved(system)
    assert found.moves.keys() == {host}
    assert off(system, found) <= 0.002


def test_a_clock_that_stays_moves_no_other_one() -> None:
    """If it is not evident when a clock was wrong, a client that only knows this clock stays, too."""
    for right_ones in (5, 7, 9):
        evidence = Evidence()
        for minute in range(100):
            wrong_ns = 60 * MS if minute > 44 and minute % right_ones else 0  # most of its replicas were set
            at_s = 60 * minute
            for server in ("api", "pay", "user"):
                calls(evidence, at_s + wrong_ns / SECOND, "web", server, -wrong_ns)
            calls(evidence, at_s, "api", "user")
            calls(evidence, at_s, "pay", "user")
            calls(evidence, at_s, "gate", "web", wrong_ns)
            evidence.add("bot", "web", at_s * SECOND, MS // 3 + wrong_ns)
            evidence.add("web", "ads", at_s * SECOND + wrong_ns, MS // 3 - wrong_ns)
        found = solve(evidence)
        assert found.moves == {}
        assert any("web or a partner" in note for note in found.notes)


def test_a_clock_behind_wrong_ones() -> None:
    """The correction of a far clock is not exact. That does not move a right clock that only wrong ones know."""
    evidence = Evidence()
    for second in range(20):
        for client in ("web", "bank", "pay"):
            evidence.add(client, "far", second * SECOND, 40 * MS + SECOND, 40 * MS - SECOND)
            calls(evidence, second, client, "stock")
        calls(evidence, second + 1.5, "far", "near", -6 * SECOND)
        evidence.add("near", "disk", second * SECOND - 4_400 * MS, MS // 3 + 5 * SECOND)
    assert solve(evidence).moves.keys() == {"far", "near"}


def test_a_wrong_clock_behind_another() -> None:
    """The doubt about the first correction does not move the second one from the middle of what is possible."""
    clocks = {"orders": Clock(104_055_589), "payment": Clock(4_967_368_672)}
    system = System(3_722_963_087, clocks, late=0.1).run(300, 60)
    assert off(system, solved(system)) == 0


def test_a_clock_that_was_set_in_a_short_recording(rng: Random) -> None:
    """If there are too few calls to find out when a clock was set, its right times stay nevertheless."""
    for _ in range(40):
        seed = rng.getrandbits(32)
        draw = Random(seed)
        clock = Clock(steps=((30, draw.choice([-2000, -60, 60, 2000]) * MS),))
        system = System(seed, {draw.choice(["gateway", "catalog", "stock"]): clock}, late=0.1).run(40, 60)
        found = solved(system)
        right = [span for span in system.spans if span.start_ns == span.true_ns]
        moved = [span for span in right if found.by_ns(span.host, span.trace, span.start_ns)]
        assert len(moved) <= 0.02 * len(right), f"seed {seed}"


def calls(evidence: Evidence, at_s: float, client: str, server: str, ahead_ns: int = 0) -> None:
    """A call every second, to a server whose clock is ahead."""
    evidence.add(client, server, round(at_s * SECOND), MS // 3 + ahead_ns, MS // 2 - ahead_ns)


def test_calls_that_wait_for_each_other() -> None:
    """They look like a clock that is set by milliseconds several times a minute. Nothing sets a clock like that, so it stays."""
    system = System(7, {"orders": Clock(steps=((10, 60 * MS), (30, -60 * MS), (50, 60 * MS)))}).run(300, 60)
    assert not solve(system.evidence()).moves


@pytest.mark.parametrize("step_ns", [60 * SECOND, -60 * SECOND, HOUR, -HOUR, SECOND, 150 * MS])
def test_a_clock_that_one_partner_sees_was_set(step_ns: int) -> None:
    """That partner is right if all of its others say so."""
    evidence = Evidence()
    for second in range(60):
        for server in ("stock", "mail", "pay"):
            calls(evidence, second, "orders", server, step_ns if server == "pay" and second > 30 else 0)
        calls(evidence, second - 0.01, "web", "orders")
    found = solve(evidence)
    assert found.moves.keys() == {"pay"}
    assert {round(piece.by_ns / MS, 0) for piece in found.moves["pay"]} == {0, -step_ns / MS}


@pytest.mark.parametrize("count", [12, 20, 60, 300])
def test_two_replicas_that_nothing_names(count: int) -> None:
    """If one of them is wrong, the service has two clocks. That moves no other one, nor the right replica."""
    evidence = Evidence()
    for second in range(count):
        calls(evidence, second, "web", "stock", HOUR * (second % 2))
        calls(evidence, second + 0.02, "web", "api")
    found = solve(evidence)
    assert found.moves == {}
    assert "stock" in found.notes[0]
    assert " 0.000 ms" not in found.notes[0]


def test_answers_of_one_moment_are_one_answer() -> None:
    """A server that stood still for 0.2 s answers all clients late. If that happens every second, its clock is behind."""
    for apart_ns, moved in ((MS, set()), (SECOND, {"model"})):
        evidence = Evidence()
        for number in range(5):
            evidence.add("chat", "model", number * apart_ns, 200 * MS + number * 1000, -194 * MS)
            calls(evidence, number, "chat", "mail")
        assert solve(evidence).moves.keys() == moved


def test_a_far_region_does_not_decide() -> None:
    """A client that is 60 ms away from most servers can be wrong by as much. Then it is not evident that the near server is."""
    evidence = Evidence()
    for second in range(20):
        evidence.add("web", "stock", second * SECOND, -58 * MS, 98 * MS)  # 20 ms away, 78 ms behind
        for server in ("pay", "bank"):
            evidence.add("web", server, second * SECOND, 60 * MS, 60 * MS)
        calls(evidence, second, "pay", "bank")
    found = solve(evidence)
    assert found.moves == {}
    assert "stock may be" in found.notes[0]
    assert "or web may be wrong" in found.notes[0]


def test_of_large_groups_none_is_right() -> None:
    """If many clocks are wrong by the same time, they may be right, and the others wrong. A reference decides."""
    slept = dict.fromkeys(["orders", "payment", "pricing", "stock"], Clock(-SECOND // 2))
    system = System(3, slept).run(300, 60)
    found = solved(system)
    assert found.moves == {}
    assert re.match(r"orders, payment, pricing and stock may be (499|500)\.", found.notes[0])
    assert found.notes[0].endswith(" ms behind, or the others may be wrong: their times were not changed")
    found = solved(system, "gateway")
    assert found.moves.keys() == slept.keys()
    assert off(system, found) == 0
    with pytest.raises(ValueError, match="'nobody'"):
        solve(system.evidence(), "nobody")


@pytest.mark.parametrize("way_ns", [MS // 3, 20 * MS])
def test_a_few_clocks_that_start_the_traces_are_not_outvoted(way_ns: int) -> None:
    """Most services may be on a virtual machine that has slept. That holds also if the offset of one clock is inexact."""
    evidence = Evidence()
    for second in range(10):
        evidence.add_span("gateway", "", second * SECOND, second * SECOND + MS, entry=True, root=True)
        evidence.add("catalog", "stock", second * SECOND, way_ns - SECOND, way_ns + SECOND)
        calls(evidence, second, "gateway", "orders", -SECOND)
        for server in ("stock", "pay", "mail", "bank"):
            calls(evidence, second - 1, "orders", server)
        calls(evidence, second - 1, "orders", "tax", HOUR)
    found = solve(evidence)
    assert found.moves == {}
    assert found.notes[0].startswith("catalog and gateway may be")
    assert solve(evidence, "gateway").moves.keys() == {"orders", "stock", "pay", "mail", "bank", "tax"}


def test_a_far_server_that_streams_its_answers() -> None:
    """Its spans end after those of its clients. By less than a round trip, that is no reason to move its clock."""
    evidence = Evidence()
    for second in range(20):
        evidence.add("chat", "model", second * SECOND, 38 * MS, 38 * MS - 50 * MS)
        calls(evidence, second, "chat", "mail")
    found = solve(evidence)
    assert found.moves == {}
    assert "model or a partner may be wrong by 14.000 ms" in found.notes[0]


def test_clients_that_give_up_hide_no_wrong_clock() -> None:
    """An overloaded server begins most calls after their client has given up. These false answers prevent no correction."""
    draw = Random(1)
    evidence = Evidence()
    for second in range(200):
        request_ns = (draw.randrange(60 * MS, 900 * MS) if second % 8 else 54 * MS) - 70 * MS
        evidence.add("pricing", "stock", second * SECOND, request_ns, 55 * MS - request_ns)
        for server in ("pricing", "stock", "mail") if second % 2 else ():
            calls(evidence, second, "web", server, 70 * MS * (server == "pricing"))
    found = solve(evidence)
    assert found.moves.keys() == {"pricing"}
    assert abs(found.by_ns("pricing", "", 0) + 70 * MS) < MS


def test_a_consumer_that_stays_does_not_outvote_the_reference() -> None:
    """If too few messages show that it is wrong like all others, they do not show that the others are right."""
    evidence = Evidence({"catalog": Process()})
    for second in range(20):
        calls(evidence, second, "catalog", "orders", -40 * MS)
        evidence.add("orders", "mailer", second * SECOND, 5 * MS if second < 2 else SECOND)
    assert solve(evidence, "catalog").moves.keys() == {"orders"}


def test_a_busy_clock_that_was_set_by_less_than_a_stall() -> None:
    """Only answers show it, and a few successive ones could all be from one stall of their server. Many of them cannot."""
    evidence = Evidence()
    for tenth in range(200):
        for server in ("stock", "mail", "pay"):
            behind_ns = 700 * MS * (tenth >= 100)
            calls(evidence, tenth / 10 - behind_ns / SECOND, "web", server, behind_ns)
        calls(evidence, tenth / 10, "pay", "stock")
        calls(evidence, tenth / 10, "pay", "mail")
    found = solve(evidence)
    assert found.moves.keys() == {"web"}
    assert [round(piece.by_ns / MS) for piece in found.moves["web"]] == [0, 700]


def test_the_doubt_about_a_partner_shifts_no_offset() -> None:
    """A clock that only a wrong one knows moves to the middle of what their calls allow, however wide its range is."""
    evidence = Evidence()
    for second in range(10):
        evidence.add("web", "orders", second * SECOND, 2 * MS + SECOND, 2 * MS - SECOND)
        evidence.add("orders", "pay", (second + 1) * SECOND, 2 * MS - HOUR - SECOND, 2 * MS + HOUR + SECOND)
        calls(evidence, second, "web", "mail")
    assert solve(evidence).by_ns("pay", "", 0) == HOUR


def test_of_two_clocks_one_is_taken_as_right() -> None:
    """It is that of the service that starts more traces, and a note names it. A reference needs no assumption."""
    evidence = Evidence()
    for second in range(10):
        evidence.add("gateway", "catalog", second * SECOND, 40 * MS, -39 * MS)
        evidence.add_span("gateway", "", second * SECOND, second * SECOND + MS, entry=True, root=True)
        evidence.add_span("catalog", "", second * SECOND, second * SECOND + MS, entry=True, root=False)
    found = solve(evidence)
    assert found.moves.keys() == {"catalog"}
    assert found.notes == [
        "this assumes that gateway is right, which starts more traces: otherwise use --reference catalog"
    ]
    found = solve(evidence, "catalog")
    assert (found.moves.keys(), found.notes) == ({"gateway"}, [])


def test_several_services_on_a_wrong_host() -> None:
    """If twice as many clocks agree with each other as are wrong by the same time, these are corrected."""
    together = dict.fromkeys(["orders", "payment", "stock"], Clock(80 * MS))
    system = System(3, together).run(300, 60)
    found = solved(system)
    assert found.moves.keys() == together.keys()
    assert off(system, found) <= 0.01


def test_a_host_name_that_is_on_everything() -> None:
    """Processes of one host share its clock, unless they contradict each other: then something else has written its name."""
    system = System(4, {"orders": Clock(SECOND)}).run(200, 60)
    evidence = system.evidence()
    for process in evidence.processes.values():
        process.clock = "collector"
    assert solve(evidence).moves.keys() == {"orders"}
    right = System(4).run(200, 60).evidence()
    for process in right.processes.values():
        process.clock = "collector"
    assert solve(right).moves == {}


def test_a_call_to_another_wrong_clock_does_not_date_a_span() -> None:
    """A clock that was set back shows some times twice. The call that fits one reading outweighs a call that fits neither."""
    before, after = Segment(-FOREVER, 10 * SECOND, 0, 0, 0, 0), Segment(9 * SECOND, FOREVER, SECOND, 0, SECOND, SECOND)
    found, at_ns = Offsets({"web": [before, after]}), 9_500 * MS
    found.settle("7", "web", "wrong", (at_ns, 3 * SECOND, MS - 3 * SECOND))
    found.settle("7", "web", "right", (at_ns + 4 * MS, MS, MS))
    assert found.by_ns("web", "7", at_ns) == 0


@pytest.mark.parametrize("others", [2, 12])
def test_a_step_must_explain_most_calls_that_it_moves(others: int) -> None:
    """Calls that are out of order with and without the step show that something else is wrong."""
    step = [Segment(-FOREVER, 0, 0, 0, 0, 0), Segment(0, FOREVER, SECOND, 0, SECOND, SECOND)]
    behind_ns = [SECOND] * 6 + [100 * MS] * others
    incoming = [((5 + number) * SECOND, MS - ns, MS + ns) for number, ns in enumerate(behind_ns)]
    assert is_probable(step, incoming, []) == (others < 6)


@pytest.mark.parametrize("apart_ms", [1, 300])
def test_only_a_long_trace_is_divided_by_a_step(apart_ms: int) -> None:
    """Two calls that clearly fit different sides of a step still move together if they were recorded at almost the same time."""
    before, after = Segment(-FOREVER, 10 * SECOND, 0, 0, 0, 0), Segment(9 * SECOND, FOREVER, SECOND, 0, SECOND, SECOND)
    found, first_ns, second_ns = Offsets({"web": [before, after]}), 9_500 * MS, (9_500 + apart_ms) * MS
    found.settle("7", "web", "cart", (first_ns, MS, MS))
    found.settle("7", "web", "stock", (second_ns, MS + SECOND, MS - SECOND))
    assert (found.by_ns("web", "7", first_ns) == found.by_ns("web", "7", second_ns)) == (apart_ms == 1)
