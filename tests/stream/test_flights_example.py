"""The example with real flights, and the same query in a database."""

# pytest: slow

from __future__ import annotations

import importlib.util
import re
from pathlib import Path
from types import ModuleType
from typing import Any

import duckdb
import pandas as pd
import pytest

import flocktime
import flocktime.stream as fs

FOLDER = Path(__file__).parents[2] / "examples" / "flights"

pytestmark = [
    pytest.mark.skipif(not FOLDER.is_dir(), reason="the examples are not here"),
    pytest.mark.skipif(flocktime.BACKEND == "pure", reason="the example does not depend on the backend"),
]


@pytest.fixture(scope="module")
def example() -> ModuleType:
    spec = importlib.util.spec_from_file_location("flights", FOLDER / "flights.py")
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture(scope="module")
def march(example: ModuleType) -> Any:
    return example.read_flights(3)


def test_the_example_prints_what_its_readme_shows(
    example: ModuleType,
    march: Any,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The tables, the corrections, the missing flights and the comparison with the classic watermark are as documented."""
    monkeypatch.setattr(example, "read_flights", lambda *_: march)
    monkeypatch.chdir(tmp_path)
    example.main()
    shown = re.search(r"```text\n(.*?)```", (FOLDER / "README.md").read_text(encoding="utf-8"), re.DOTALL)
    assert shown is not None
    assert capsys.readouterr().out == shown[1]
    assert caplog.text.count("arrivals are not sorted") == 2
    assert (tmp_path / "delays.png").stat().st_size > 10_000


@pytest.mark.parametrize("window", [fs.Tumbling(900), fs.Sliding(3600, every=900)], ids=["tumbling", "sliding"])
def test_a_database_has_the_same_table(example: ModuleType, march: Any, window: Any, campaign: bool) -> None:
    """In DuckDB, the query has the same values as in Python, apart from the rounding of the interpolation."""
    flights = example.read_flights(*range(1, 13)) if campaign else march
    stream = fs.Stream(time="departed", arrival="landed", max_delay=5 * 3600)
    query = stream.window(window, by="carrier", lateness=3600).agg(flights=fs.count(), delay=fs.mean("delay"))
    table, corrections, asides = example.run(query, flights)
    with duckdb.connect() as database:
        database.register("flights", pd.DataFrame(flights))
        rows = database.execute(query.sql("flights")).fetchall()
    assert {(key, start): {"flights": count, "delay": delay} for key, start, count, delay in rows} == table
    assert corrections
    assert asides


@pytest.mark.parametrize("window", [fs.Tumbling(3600), fs.Sliding(3 * 86_400, every=86_400)], ids=str)
def test_quantiles_and_distinct_counts(example: ModuleType, march: Any, window: Any, campaign: bool) -> None:
    """They are the same in DuckDB, apart from the rounding of the interpolation."""
    flights = example.read_flights(*range(1, 13)) if campaign else march
    windowed = fs.Stream(time="departed").window(window, by="carrier")
    query = windowed.agg(p95=fs.quantile("delay", 0.95), delays=fs.distinct("delay"))
    with duckdb.connect() as database:
        database.register("flights", pd.DataFrame(flights))
        rows = database.execute(query.sql("flights")).fetchall()
    expected = {(key, start): (pytest.approx(p95, abs=1e-12), delays) for key, start, p95, delays in rows}
    assert {(pane.key, pane.start): tuple(pane.value.values()) for pane in query.run(flights)} == expected
