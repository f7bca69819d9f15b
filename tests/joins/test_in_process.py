"""The recipes that need no server."""

import pickle

import pytest

pytest.importorskip("duckdb")

import flocktime.stream as fs
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import Ordered, in_order
from flocktime.testing import ManualSource, SkewedSource
from tests.docs.pages import recipe
from tests.joins import oracle, recipes
from tests.joins.history import TIMEOUT_S, History
from tests.order.virtual_time import START_S


@pytest.fixture
def histories(rng, campaign):
    """Returns random histories with these options."""
    return lambda **options: (History(rng, **options) for _ in range(50 if campaign else 1))


@pytest.fixture
def calls():
    """The first query of the guide, unchanged."""
    return recipe(recipes.GUIDE, "calls = both")["calls"]


def call(second, kind, key=1):
    return {"id": key, "kind": kind, "at": second, "received": second}


def at(second):
    return Timestamp((START_S + second) * 10**6)


def is_flagged(each):
    return bool(each.missing or each.late or each.ahead)


def test_lookups_equal_an_as_of_join(histories):
    """With skewed clocks, each order gets DuckDB's price without a flag, and never an older price than it has seen."""
    for history in histories():
        orders = list(recipes.with_prices()(history.merged(), {}))
        found = {each.event["id"]: each.event["cents"] for each in orders}
        assert found == oracle.prices(history.events)
        assert not any(map(is_flagged, orders))
        assert all(each.event["cents"] >= each.event["saw"] for each in orders if each.event["saw"])
        assert None in found.values()


@pytest.mark.parametrize("stalled", ["teas", "web"])
def test_a_wrong_lookup_has_a_flag(histories, stalled):
    """If a feed stalls, only flagged orders can get a wrong price. Late orders still find the price of their time."""
    for history in histories(stalled=stalled):
        orders = list(recipes.with_prices()(history.merged(), {}))
        found = {each.event["id"]: each.event["cents"] for each in orders}
        wrong = oracle.differences(found, oracle.prices(history.events))
        flagged = {each.event["id"] for each in orders if is_flagged(each)}
        assert wrong.keys() <= flagged < found.keys()
        if stalled == "teas":
            assert wrong
        else:
            assert any(each.late for each in orders)
            assert not wrong


def test_a_scan_gives_the_prices_of_an_as_of_join(histories):
    """The guide to states has this recipe. The events arrive in the reverse of their causal order."""
    names = {"Clock": Clock, "SkewedSource": SkewedSource, "stream": fs.Stream(time="flocktime")}
    query = recipe("guide/state.md", "def with_price(", **names)["prices"]
    for history in histories():
        events = [event for event in reversed(history.events) if event["kind"] in ("price", "order")]
        found = {order["id"]: order["cents"] for pane in query.run(events) for order in pane.value["outputs"]}
        assert found == oracle.prices(history.events)


@pytest.mark.parametrize("stalled", [None, "payments"])
def test_matches_equal_an_interval_join(histories, stalled):
    """The panes that are not replaced equal DuckDB's join. Late panes correct the timeouts that a stalled feed causes."""
    for history in histories(stalled=stalled):
        panes = list(recipes.stamped_matcher(TIMEOUT_S).start(stamped=True).panes(history.merged()))
        sessions = {}
        for pane in panes:
            for old in pane.replaces:
                del sessions[old.key, old.start, old.end]
            sessions[pane.key, pane.start, pane.end] = pane
        found = recipes.answers((pane.key, pane.value["seen"]) for pane in sessions.values())
        assert found == oracle.answers(history.events, TIMEOUT_S)
        assert set(found.values()) == {True, False}
        if stalled:
            assert any(pane.replaces for pane in panes)


@pytest.mark.parametrize(
    ("skew_s", "max_lead_s", "is_answered"), [(0.3, 0.5, True), (-3, 0.5, True), (3, 0.5, False), (3, 5, True)]
)
def test_in_order_needs_room_for_a_fast_clock(skew_s, max_lead_s, is_answered):
    """As the guide warns, a response beyond ``max_lead`` is set aside, so its request looks unanswered."""
    now = ManualSource(START_S * 10**6)
    with EventBuffer(1, clock=Clock(source=now)) as caller:
        caller.push({"kind": "request", "id": 7})
    with EventBuffer(1, clock=Clock(source=SkewedSource(skew_s, source=now))) as called:
        called.push({"kind": "response", "id": 7})
    merged = in_order(caller, called, clock=Clock(source=now), max_lead=max_lead_s)
    asides = []
    panes = recipes.stamped_matcher(30).start(stamped=True).panes(merged, aside=asides.append)
    assert recipes.answers((pane.key, pane.value["seen"]) for pane in panes) == {7: is_answered}
    assert [aside.reason for aside in asides] == ([] if is_answered else ["future"])


@pytest.mark.parametrize(("fast", "reported"), [(None, 100), ("response", 200), ("request", 0)])
def test_a_clock_that_is_too_far_ahead(calls, fast, reported):
    """Half of 200 requests get no response. The clock that stamps one kind of event is 61 s ahead."""
    events = [call(key, "request", key) for key in range(200)] + [call(key + 1, "response", key) for key in range(100)]
    events.sort(key=lambda event: event["received"])
    for event in events:
        if event["kind"] == fast:
            event["at"] += 61
    asides = []
    answers = recipes.answers((pane.key, pane.value["seen"]) for pane in calls.run(events, aside=asides.append))
    assert list(answers.values()).count(False) == reported
    assert [(aside.reason, aside.record) for aside in asides] == [
        ("future", each) for each in events if each["kind"] == fast
    ]


def test_a_live_source_reports_timeouts(calls, caplog):
    """With ``finish=False``, a timeout is reported while other calls arrive. A pending request is not reported."""
    events = [call(0, "request", "lost")]
    for second in range(1, 100):
        events += [call(second, "request", second), call(second, "response", second)]
    events.append(call(100, "request", "pending"))
    panes = calls.start().panes(iter(events), finish=False)
    assert [pane.key for pane in panes if "response" not in pane.value["seen"]] == ["lost"]
    assert not caplog.records


def test_a_reused_id_shows_both_requests(calls):
    """An unanswered second request with the same id makes the pane differ from the pane of an answered call."""
    (pane,) = calls.run([call(0, "request"), call(1, "response"), call(10, "request")])
    assert pane.value["seen"] == ["request", "response", "request"]


def test_the_prices_do_not_grow_with_the_events():
    """Ten times as many changes of one product need about the same space."""

    def size(changes):
        prices = {}
        merged = (Ordered(at(n), {"kind": "price", "product": "tea", "cents": 300}, 0) for n in range(changes))
        assert list(recipes.with_prices()(merged, prices)) == []
        return len(pickle.dumps(prices))

    assert size(2000) <= 1.1 * size(200)


def test_the_sessions_do_not_grow_with_the_events():
    """Ten times as many requests at the same rate need about the same space."""

    def size(requests):
        run = recipes.stamped_matcher(30).start(stamped=True)
        run.feed((at(5 * n), {"kind": "request", "id": 1000 + n}) for n in range(requests))
        return len(run.save())

    assert size(1000) <= 1.1 * size(100)
