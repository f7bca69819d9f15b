"""A restore warns if it discards the values of an aggregate, and only then."""

from __future__ import annotations

import pytest

import flocktime.stream as fs


def windows(window=None, every=1):
    return fs.Stream(time="at", arrival="at", unit="s").window(window or fs.Tumbling(60), early=fs.Every(every))


def saved(records, window=None):
    run = windows(window).agg(n=fs.count(), cents=fs.sum("cents")).start()
    run.feed(records)
    return run.save()


SALE = {"at": 1, "cents": 5}


@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(60, 10), fs.Session(60)], ids=repr)
def test_each_restore_names_the_discarded_aggregates(window, caplog) -> None:
    """After a rollback to a query with fewer aggregates, the totals of the open windows are lost."""
    state = saved([SALE], window)
    for _ in range(2):
        windows(window).agg(n=fs.count()).start(state=state)
    warning = "the query no longer has these aggregates, so their values in the open windows are discarded: cents"
    assert caplog.messages == [warning, warning]


def test_nothing_is_logged_without_a_loss(caplog) -> None:
    """The aggregate is only renamed, or no window is open, or the state is refused."""
    windows().agg(total=fs.sum("cents"), n=fs.count()).start(state=saved([SALE]))
    windows().agg(n=fs.count()).start(state=saved([]))
    with pytest.raises(fs.InvalidState):
        windows(every=0.5).agg(n=fs.count()).start(state=saved([SALE]))
    assert caplog.messages == []
