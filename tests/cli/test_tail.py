"""``flocktime tail``: which calls it finds, what it computes, and what it prints."""

from __future__ import annotations

import json
from random import Random
from typing import TYPE_CHECKING, Any

import pytest

from flocktime.cli.main import _parser
from flocktime.cli.tail.report import as_json
from flocktime.replay._formats import read_spans
from flocktime.replay._tail.calls import ServiceNames, calls_by_request
from flocktime.replay._tail.cost import expected_slowest
from flocktime.replay._tail.slow_calls import evaluated
from tests.cli.call_world import System
from tests.cli.costliest import names_the_costliest
from tests.replay.recorded import needs_traces, path_of
from tests.tracing import count_steps

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

START_US = 1_790_000_000_000_000


def run(*arguments: object) -> int:
    options = _parser("tail").parse_args(["tail", *map(str, arguments)])
    return int(options.run(options))


def span(
    trace: int, own_id: int, parent: int, kind: str | None, service: str, start_us: int, us: int, **more: Any
) -> Any:
    ids = {"traceId": f"{trace:x}", "id": f"{own_id:x}", "parentId": f"{parent:x}"}
    times = {"timestamp": START_US + start_us, "duration": us}
    return ids | times | {"kind": kind, "localEndpoint": {"serviceName": service}} | more


def call(trace: int, own_id: int, service: str, start_us: int, us: int, parent: int = 1, caller: str = "shop") -> Any:
    remote = {"serviceName": service}
    return span(trace, own_id, parent, "CLIENT", caller, start_us, us, remoteEndpoint=remote)


@pytest.fixture
def tail(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Any:
    """Runs the command on spans and returns its JSON document."""

    def evaluated(spans: Iterable[Any]) -> Any:
        path = tmp_path / "spans.json"
        path.write_text(json.dumps(list(spans)))
        assert run("--json", path) in (0, 3)
        return json.loads(capsys.readouterr().out)

    return evaluated


@pytest.mark.parametrize(("slow_ms", "one", "hundred"), [(100, 1.99, 63.76), (10, 1.09, 6.71)])
def test_the_slowest_of_parallel_calls(tail: Any, slow_ms: int, one: float, hundred: float) -> None:
    """If 1 of 100 calls is slow, the mean is 1 + (slow - 1) * (1 - 0.99^n) ms for n calls at once."""
    ms = [slow_ms, *[1] * 99]
    alone = tail(call(number, 2, "stock", 0, 1000 * ms) for number, ms in enumerate(ms, 1))["calls"]
    assert [alone[0][name] for name in ("at_once", "slowest_us", "expected_slowest_us")] == [
        1,
        one * 1000,
        pytest.approx(one * 1000),
    ]
    at_once = tail(call(1, number, "stock", number, 1000 * ms) for number, ms in enumerate(ms, 2))["calls"]
    assert at_once[0]["at_once"] == 100
    assert at_once[0]["expected_slowest_us"] / 1000 == pytest.approx(hundred, abs=0.005)


def test_the_slowest_as_computed_and_as_drawn(rng: Random) -> None:
    """The computed mean of the slowest of n calls is that of n durations which are drawn at random from the measured ones."""
    measured = sorted(rng.lognormvariate(7, 1) for _ in range(500))
    for calls in (1, 3, 30):
        drawn = [max(rng.choices(measured, k=calls)) for _ in range(5_000)]
        mean = sum(drawn) / len(drawn)
        assert expected_slowest(measured, calls) == pytest.approx(mean, rel=0.1)


def test_the_costliest_service_is_named(seed: int, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """In generated systems whose true costs differ by 10 %, the service with the largest is named, whatever the clocks show."""
    clear = 0
    for number in range(200 if pytestconfig.getoption("--campaign") else 12):
        named = names_the_costliest(System(Random(f"{seed} {number}"), requests=30), tmp_path / "spans.json")
        assert named is not False, (seed, number)
        clear += named is True
    assert clear > 5


def found(document: Any, *names: str) -> list[tuple[Any, ...]]:
    return [tuple(row[name] for name in ("caller", "service", *names)) for row in document["calls"]]


def test_what_is_a_call(tail: Any) -> None:
    """A call is a client span with a duration. The answering server names the service, whether it shares the id or not."""
    spans = [
        call(1, 2, "10.0.0.7", 0, 900),
        span(1, 3, 2, "SERVER", "stock", 9_000_000, 700),
        call(1, 4, "10.0.0.8", 1000, 900),
        span(1, 4, 1, "SERVER", "mail", -9_000_000, 700, shared=True),
        call(1, 5, "bank", 2000, 900),
        span(1, 6, 1, "PRODUCER", "shop", 3000, 900),
        span(1, 7, 1, "CLIENT", "shop", 4000, 900),
        call(1, 8, "bank", 5000, 0),
    ]
    assert sorted(found(tail(spans), "calls")) == [
        ("shop", "(unnamed)", 1),
        ("shop", "bank", 1),
        ("shop", "mail", 1),
        ("shop", "stock", 1),
    ]


@pytest.mark.parametrize("named_by", ["service.peer.name", "peer.service", "db.system.name", "server.address"])
def test_other_formats(named_by: str, tail: Any) -> None:
    """OTLP and Jaeger name the service that a client calls in an attribute."""
    attributes = [{"key": named_by, "value": {"stringValue": "stock"}}]
    times = {"startTimeUnixNano": f"{START_US}000", "endTimeUnixNano": f"{START_US + 900}000"}
    otlp = {"traceId": f"{1:032x}", "spanId": f"{2:016x}", "kind": 3, "attributes": attributes} | times
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]}
    assert found(tail([{"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [otlp]}]}]}]), "p50_us") == [
        ("shop", "stock", 900)
    ]
    tags = [{"key": "span.kind", "value": "client"}, {"key": named_by, "value": "stock"}]
    jaeger = {"traceID": "1", "spanID": "2", "startTime": START_US, "duration": 900, "tags": tags, "processID": "p"}
    trace = {"traceID": "1", "spans": [jaeger], "processes": {"p": {"serviceName": "shop"}}}
    assert found(tail([{"data": [trace]}]), "p50_us") == [("shop", "stock", 900)]


def test_local_spans_and_attempts(tail: Any) -> None:
    """Calls in local spans belong to the request around them. An attempt within a call is a part of that call."""
    spans = [
        span(1, 1, 99, "SERVER", "shop", 0, 9000),
        *(span(1, 10 + at, (11, 12, 1)[at], None, "shop", at, 5000) for at in range(3)),
        *(call(1, 20 + at, "stock", 10 + at, 4000, parent=10 + at) for at in range(3)),
        *(call(1, 30 + at, "10.0.0.7", 20 + at, 1000, parent=20 + at) for at in range(3)),
    ]
    assert found(tail(spans), "calls", "at_once") == [("shop", "stock", 3, 3)]


def test_cycles_and_missing_parents(tail: Any) -> None:
    """Spans that are their own ancestors, and spans without their parents, are evaluated like others."""
    spans = [
        span(1, 1, 2, None, "shop", 0, 9000),
        span(1, 2, 1, None, "shop", 0, 9000),
        call(1, 3, "stock", 0, 1000, parent=1),
        call(1, 4, "stock", 0, 1000, parent=4),
        call(2, 3, "stock", 0, 1000, parent=77),
        call(2, 4, "stock", 10, 1000, parent=77),
        call(3, 3, "stock", 0, 1000, parent=0),
        call(4, 1, "a", 0, 400, parent=4, caller="b"),
        span(4, 2, 1, "SERVER", "a", 0, 400),
        call(4, 3, "b", 0, 300, parent=2, caller="a"),
        span(4, 4, 3, "SERVER", "b", 0, 300),
    ]
    assert found(tail(spans), "calls") == [("shop", "stock", 5), ("b", "a", 1), ("a", "b", 1)]


def test_a_hidden_tail_costs_nothing(tail: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Slow calls cost nothing while the caller waits longer for another service, and the output says so."""
    cache = [50_000 if number % 10 == 0 else 1_000 for number in range(100)]
    spans = [
        each
        for number, us in enumerate(cache, 1)
        for each in (call(number, 2, "cache", 0, us), call(number, 3, "stock", 5, 60_000 + 10_000 * (number % 2)))
    ]
    document = tail(spans)
    assert found(document, "cost_us", "remark") == [("shop", "stock", 5_000, ""), ("shop", "cache", 0, "hidden")]
    assert document["costs_most"] == {"service": "stock", "cost_us": 5_000, "part": pytest.approx(5 / 65, rel=1e-3)}
    assert run(tmp_path / "spans.json") == 0
    out = capsys.readouterr().out.splitlines()
    assert out[0].split() == [
        "caller",
        "service",
        "calls",
        "p50",
        "p99",
        "p99.9",
        "at",
        "once",
        "slowest",
        "expected",
        "cost",
    ]
    assert out[2].split() == ["shop", "cache", "100", "1.00", "50.00", "-", "1", "5.90", "5.90", "0.00"]
    assert out[-2].startswith("Slow calls from shop to cache cost nothing: the caller waits for another service")
    assert (
        out[-1] == "stock costs most: 5.00 ms for each request from outside, 8 % of the time that it waits for calls."
    )


@pytest.mark.parametrize("attempts", [False, True])
def test_what_parallel_requests_wait_for_counts_once(attempts: bool, tail: Any) -> None:
    """Slow calls within calls at once cost what the request from outside waits for them, not the sum of all waits."""
    spans = []
    for number in range(1, 11):
        slow = number % 2 == 0
        spans.append(call(number, 2, "bank", 0, 40_000 if slow else 20_000))
        for at in range(10, 20):
            us = 11_000 if slow else 1_000
            spans.append(call(number, at, "search", 50_000, us))
            if attempts:
                spans.append(call(number, 40 + at, "search", 50_000, us, parent=at))
            spans.append(span(number, 10 + at, 40 + at if attempts else at, "SERVER", "search", 0, us))
            spans.append(call(number, 20 + at, "disk", 0, us, parent=10 + at, caller="search"))
    document = tail(spans)
    assert found(document, "cost_us") == [
        ("search", "disk", 5_000),
        ("shop", "bank", 10_000),
        ("shop", "search", 5_000),
    ]
    assert document["costs_most"] == {"service": "bank", "cost_us": 10_000, "part": pytest.approx(10 / 36)}


def test_a_slow_call_delays_the_calls_after_it(tail: Any) -> None:
    """A slow call costs what it delays later calls, also while another call runs. They wait for all that had ended before."""
    spans = [
        each
        for number, slow in enumerate([False, False, True], 1)
        for each in (
            call(number, 2, "log", 0, 95_000),
            call(number, 3, "stock", 0, 60_000 if slow else 10_000),
            call(number, 4, "price", 0, 50_000),
            call(number, 5, "bank", 61_000 if slow else 51_000, 50_000),
        )
    ]
    assert found(tail(spans), "cost_us")[0] == ("shop", "stock", pytest.approx(10_000 / 3))


def test_calls_that_are_slow_together(tail: Any) -> None:
    """If all calls of a request are slow at once, fewer requests are slow than independent calls would make."""
    spans = [
        call(number, 2 + at, "stock", at, 100_000 if number % 100 == 0 else 1_000)
        for number in range(1, 201)
        for at in range(10)
    ]
    (row,) = tail(spans)["calls"]
    assert (row["slowest_us"], row["remark"]) == (1_990, "slow together")
    assert row["expected_slowest_us"] == pytest.approx(1_000 + 99_000 * (1 - 0.99**10))


def test_quantiles_need_enough_calls(tail: Any) -> None:
    """A quantile is left out unless at least one call took longer."""
    for calls, expected in ((99, (50, None, None)), (100, (50, 99, None)), (1000, (500, 990, 999))):
        document = tail(call(us, 2, "stock", 0, us) for us in range(1, calls + 1))
        assert found(document, "p50_us", "p99_us", "p999_us") == [("shop", "stock", *expected)]


def test_names_from_traces(tail: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Markup in names stays text, control characters are escaped, long names are cut, and so are long tables."""
    names = ["[red]x[/]\x1b[31m\u202e", "y" * 100_000, *map(str, range(100))]
    spans = [call(number, 2 + at, name, at * 1000, 900) for number in (1, 2) for at, name in enumerate(names)]
    assert len(tail(spans)["calls"]) == len(names)
    assert run(tmp_path / "spans.json") == 0
    out = capsys.readouterr().out
    assert "[red]x[/]\\x1b[31m\\u202e" in out
    assert "yyy..." in out
    assert out.count("y") < 80
    assert "and 62 more: see --json" in out


def test_files_that_cannot_be_read(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Each is named with a reason, the exit code is 2, and the others are evaluated together nevertheless."""
    one, two, clocks, broken = (tmp_path / name for name in ("one", "two", "clocks", "broken"))
    one.write_text(json.dumps([call(1, 2, "10.0.0.7", 0, 900)]))
    two.write_text(json.dumps([span(1, 3, 2, "SERVER", "stock", 0, 900)]))
    clocks.write_text('a {"a":1}\nstarts\n')
    broken.write_text('[{"traceId": \n')
    assert run("--json", one, two, clocks, broken, tmp_path / "missing") == 2
    out, err = capsys.readouterr()
    document = json.loads(out)
    assert found(document, "calls") == [("shop", "stock", 1)]
    assert [each["file"] for each in document["malformed"]] == [str(clocks), str(broken), str(tmp_path / "missing")]
    assert err.splitlines()[0] == f"flocktime tail: {clocks}: the log has vector clocks, but no spans"
    assert len(err.splitlines()) == 3
    assert run("--max-events", 3, one, two) == 2
    assert "more than 3 events in all files: raise max_events" in capsys.readouterr().err


def test_no_calls_is_no_all_clear(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Traces without calls exit with 3 and say what is missing."""
    path = tmp_path / "spans.json"
    path.write_text(json.dumps([span(1, 2, 1, None, "shop", 0, 900)]))
    assert run(path) == 3
    assert capsys.readouterr().out == "The traces have no calls: no span has the kind CLIENT and a duration.\n"


#: Each provokes a search over all that came before.
HOSTILE = {
    "a chain of local spans": lambda size: (
        each
        for at in range(2, size)
        for each in (span(1, at, at - 1, None, "shop", 0, 9), call(1, size + at, "stock", at, 9, parent=at))
    ),
    "many services at once": lambda size: (
        call(1, 2 + at, f"{at % (size // 2)}", at, 9000 + at) for at in range(2 * size)
    ),
    "each number of calls at once": lambda size: (
        call(1 + at, 2 + place, "stock", place, 1000 + at * place)
        for at in range(int((4 * size) ** 0.5))
        for place in range(at)
    ),
}


@pytest.mark.parametrize("name", HOSTILE)
def test_the_time_grows_with_the_size(name: str, tmp_path: Path) -> None:
    """Eight times the spans take about eight times as many steps; a search in a loop would take 64 times as many."""

    def steps(size: int) -> int:
        path = tmp_path / f"{size}.json"
        path.write_text(json.dumps(list(HOSTILE[name](size))))
        spans, _, errors = read_spans([path])
        assert not errors
        return count_steps(lambda: as_json(evaluated(calls_by_request(spans), ServiceNames(), [], []), 0))

    assert steps(800) < 24 * steps(100)


@needs_traces
@pytest.mark.parametrize(
    ("name", "calls", "service"),
    [
        ("smartthings-mobile-web-install.json", 543, "platformapi"),
        ("smartthings-oauth-authorization.json", 87, "auth"),
        ("yelp.json", 11, "memcache"),
    ],
)
def test_real_traces(name: str, calls: int, service: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Every call of a real system is found, and one service is named."""
    assert run("--json", path_of(f"spans/{name}")) == 0
    document = json.loads(capsys.readouterr().out)
    assert sum(row["calls"] for row in document["calls"]) == calls
    assert document["costs_most"]["service"] == service
