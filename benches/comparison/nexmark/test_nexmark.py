"""The results of the Nexmark queries. The benchmark itself checks Bytewax, which the test environment does not contain."""

import pytest
from benches.comparison.nexmark import on_duckdb, on_flocktime
from benches.comparison.nexmark.__main__ import LIMITS, main
from benches.comparison.nexmark.workload import comparable, make_records


@pytest.mark.parametrize("query", LIMITS)
def test_the_results_equal_duckdb(query):
    """A sample of a log of 35 seconds, in which windows close and sessions end, gives the same rows as SQL."""
    records = make_records(query, 35_000, seed=1)[::9]  # This step meets people, auctions and bids.
    expected = comparable(on_duckdb.run(query, records))
    assert expected
    assert comparable(on_flocktime.run(query, records)) == expected


def test_an_unknown_query(capsys):
    """The error lists the queries, and the exit code is 2."""
    assert main(["--queries", "q5,q3"]) == 2
    assert "there is no query 'q3': choose from q4, q5" in capsys.readouterr().err
