"""A table stores a key of several columns as a JSON array, which the documented view splits."""

import re

import flocktime.stream as fs
from tests.docs.pages import source


def test_the_documented_view_has_a_column_for_each_name(database):
    """Separators, quotes, NUL and long text neither merge two keys nor break the view."""
    keys = [("a,b", "c"), ("a", "b,c"), ('é"\\', None), ("null", "x" * 300), (None, "x" * 300), ("nul", "\0")]
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), by=("service", "route")).agg(n=fs.count())
    with fs.Table(database.url, "results") as table:
        table.replace(query.run({"at": 1, "service": service, "route": route} for service, route in keys))
    view = source("guide/stream-recipes.md", "CREATE VIEW routes")
    if database.kind == "sqlite":
        view = re.sub(r"key::jsonb ->> (\d)", r"json_extract(key, '$[\1]')", view)
    database.sql(view)
    assert set(database.sql("SELECT service, route FROM routes")) == {*keys[:-1], ("nul", r"\u0000")}
