"""The shop's joins. The benchmark itself checks Bytewax and Quix Streams, which the test environment does not contain."""

import pytest
from benches.comparison.shop import memory, on_duckdb, on_flocktime
from benches.comparison.shop.__main__ import main
from benches.comparison.shop.workload import Event, Shop, count_outdated


@pytest.fixture(scope="module")
def events() -> list[Event]:
    return Shop(1_700_000_000_000_000, seed=1).run(seconds=2)


def test_the_lookup_equals_duckdb(events: list[Event]) -> None:
    """The recipe of the guide gives the same prices as SQL, and none of them is outdated."""
    found = on_flocktime.in_process(events)
    assert found == on_duckdb.join(events)
    assert count_outdated(events, found) == 0


def test_the_wall_clock_gives_outdated_prices(events: list[Event]) -> None:
    """The workload contains the skew that the benchmark is about."""
    by_wall_clock = [event | {"flocktime": event["wall_ms"]} for event in events]
    assert count_outdated(events, on_duckdb.join(by_wall_clock)) > 0


def test_the_memory_is_measured(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """Both in-process recipes run without the peers."""
    monkeypatch.setattr(memory, "EVENTS", 100)
    assert main(["--parts", "memory", "--seconds", "1"]) == 0
    assert capsys.readouterr().out.count("with ten times the events") == 2


def test_an_unknown_part(capsys: pytest.CaptureFixture[str]) -> None:
    """The error lists the parts, and the exit code is 2."""
    assert main(["--parts", "redis"]) == 2
    assert "there is no part 'redis': choose from process, kafka, memory" in capsys.readouterr().err
