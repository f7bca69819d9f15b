"""``flocktime compare`` matches rows whose keys have several columns."""

import pytest

import flocktime.stream as fs
from tests.compare.topic import MINUTES

STREAM = fs.Stream(max_delay=1, max_lead=1)
KEYS = '["ann", "/a"]', '["ann", null]'


def send(topic):
    for second in range(0, 610, 10):
        topic.now = second
        if second % 60 < 30:
            for route in "/a", None:
                topic.cluster.send(second, user="ann", route=route)


@pytest.mark.parametrize("window", [MINUTES, fs.Session(15)], ids=repr)
def test_names_can_replace_a_function_that_returns_a_tuple(topic, window):
    """All rows are equal, and the view has each minute of each key once."""
    send(topic)
    topic.follow("old", STREAM.window(window, by=lambda event: (event["user"], event["route"])).agg(n=fs.count()))
    topic.follow("new", STREAM.window(window, by=("user", "route")).agg(n=fs.count()))
    periods = topic.compare()["periods"]
    assert sum(period["equal"] for period in periods) >= 16
    assert not any(period["changed"] or period["only_old"] or period["only_new"] for period in periods)
    topic.switch(300)
    assert topic.rows_by_user("new_view") == topic.rows_by_user("old")
    assert topic.rows_by_user("new_view").keys() == set(KEYS)


def test_an_example_shows_the_whole_key(topic):
    """The key appears as in the table."""
    send(topic)
    windows = STREAM.window(MINUTES, by=("user", "route"))
    topic.follow("old", windows.agg(n=fs.count()))
    topic.follow("new", windows.agg(n=fs.distinct("user")))
    assert {example["key"] for example in topic.compare()["examples"]} == set(KEYS)
