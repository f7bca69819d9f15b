"""With ``text=True``, no string is interpreted. Without it, a guess that matters is logged."""

# pytest: slow

import math
import pickle
from itertools import combinations

import duckdb
import numpy as np
import pandas as pd
import pytest

import flocktime.stream as fs
from flocktime.stream._saving.changed_aggregates import UNKNOWN
from flocktime.stream.folds._extremes import warn_compared_as_text
from flocktime.stream.folds._holistic import warn_interpreted_text
from tests.stream.results import folded
from tests.stream.stored import in_databases, results

STREAM = fs.Stream(time="at", unit="s")
MINUTES = STREAM.window(fs.Tumbling(60))
FOLDS = {fold.__name__: fold("x", text=True) for fold in (fs.min, fs.max, fs.distinct)}
EACH_FOLD = pytest.mark.parametrize("fold", [fs.min, fs.max, fs.distinct])
TEXTS = ["", " ", "NA", "nan", "-", "9", "9 ", "10", "1.1", "1.10", "a", "A", "B", "é", UNKNOWN]
PAIRS = list(combinations(TEXTS, 2))


@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(3, every=1), fs.Session(2)], ids=str)
def test_strings_are_compared_as_in_python(window):
    """That holds across merges, a pickled query and a saved state."""
    query = STREAM.window(window, by="key").agg(**FOLDS, all=fs.collect("x"))
    run = query.start()
    run.feed({"at": 1, "key": pair, "x": pair[1]} for pair in PAIRS)
    run = pickle.loads(pickle.dumps(query)).start(state=run.save())
    run.feed({"at": 2, "key": pair, "x": x} for pair in PAIRS for x in (None, np.str_(pair[0]), math.nan, pd.NA))
    panes = run.finish()
    assert {pane.key for pane in panes} == set(PAIRS)
    for pane in panes:
        texts = set(pane.value.pop("all")) - {None}
        assert pane.value == {"min": min(texts), "max": max(texts), "distinct": len(texts)}


def test_other_values_are_not_converted():
    """A value that cannot be compared makes its record bad."""
    assert folded(FOLDS["max"], [{}, "9", 10]) == ("9", 2)
    assert folded(FOLDS["max"], [9, 10]) == (10, 0)
    assert folded(FOLDS["min"], [None]) == (None, 0)
    assert folded(FOLDS["distinct"], ["7", 7, 7.0, []]) == (2, 1)


@EACH_FOLD
@pytest.mark.parametrize("text", [False, True])
def test_a_changed_choice_needs_a_new_name(fold, text):
    """The error's advice works, and no saved value gets another meaning."""
    old, new = fold("x", text=text), fold("x", text=not text)
    run = MINUTES.agg(it=old).start()
    run.feed([{"at": 1, "x": "7"}])
    with pytest.raises(fs.InvalidState, match=r"text=True.*under another name"):
        MINUTES.agg(it=new).start(state=run.save())
    (pane,) = MINUTES.agg(it=old, new=new).start(state=run.save()).finish()
    assert pane.value == run.finish()[0].value | {"new": None}


@pytest.mark.parametrize(
    ("fold", "values", "warnings"),
    [
        (fs.max, ["9 bar", "10 bar"], 1),
        (fs.max, ["9 bar", "low", "off"], 1),
        (fs.min, ["EU", "NA"], 0),
        (fs.distinct, ["EU", "NA"], 1),
        (fs.distinct, ["1.1", "1.10"], 1),
        (fs.distinct, ["7", " 7"], 1),
        (fs.distinct, ["10", "007", "1.5", "EU", None], 0),
    ],
)
def test_a_guess_is_logged_once(fold, values, warnings, caplog):
    """The warning names both remedies, and the explicit choice is silent."""
    warn_compared_as_text.cache_clear()
    warn_interpreted_text.cache_clear()
    folded(fold("x", text=True), values)
    assert not caplog.messages
    for _ in range(2):
        folded(fold("x"), values)
    assert len(caplog.messages) == warnings
    assert all("text=True" in message and "function" in message for message in caplog.messages)


def test_databases_agree(postgres):
    """DuckDB and PostgreSQL return the results of a run."""
    rows = [(60 * minute, x) for minute, pair in enumerate([*PAIRS, ()]) for x in (*pair, None)]
    query = MINUTES.agg(**FOLDS)
    expected = results(query, list(query.run({"at": at, "x": x} for at, x in rows)))
    assert list(in_databases(query, {"at": "BIGINT", "x": "VARCHAR"}, rows, postgres)) == [expected] * 2


def test_sql_needs_text_and_ignores_its_collation():
    """A numeric column has lost the spelling of its values."""
    records = "WITH records AS (SELECT 1 AS \"at\", {} AS x FROM (VALUES ('a'), ('A'), ('B')) AS v(y)) "
    select = MINUTES.agg(**FOLDS).sql()
    assert duckdb.sql(records.format("y COLLATE NOCASE") + select).fetchall() == [(0, "A", "a", 3)]
    with pytest.raises(duckdb.BinderException, match="collations"):
        duckdb.sql(records.format("7") + select)


@EACH_FOLD
def test_refusals(fold):
    """Flink does not take the choice, and the choice is a Boolean."""
    with pytest.raises(ValueError, match=r"it=\w+\('x', text=True\) .*Flink"):
        MINUTES.agg(it=fold("x", text=True)).flink_sql()
    with pytest.raises(TypeError, match="True or False, not 'no'"):
        fold("x", text="no")
