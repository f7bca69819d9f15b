"""Aggregates a few values in one window, so that a test can compare the ways in which windows combine their states."""

import flocktime.stream as fs

#: The window of each way, and the event times of its records in order of arrival.
_WAYS = {
    "tumbling": (fs.Tumbling(60), range(12)),
    "sliding": (fs.Sliding(60, every=20), [0, 20, 40, 1, 21, 41, 2, 22, 42, 3, 23, 43]),
    # The third and the seventh record each join two sessions.
    "sessions": (fs.Session(10), [0, 16, 8, 32, 33, 34, 24, 1, 2, 3, 4, 5]),
}
WINDOWS = list(_WAYS)


def query_of(window, **folds):
    return fs.Stream(time="at", unit="s").window(window).agg(**folds)


def times_of(way, count):
    """The event times of ``count`` records that end up in one window."""
    times = list(_WAYS[way][1])[:count]
    if way == "sessions" and count in {2, 4, 5, 6}:  # The last record must join the sessions.
        times[-1] = 8 if count == 2 else 24
    return times


def aggregated(values, way, count=None, **folds):
    """The results of the window that contains all values. The test fails if a record is rejected.

    If ``values`` is a generator, pass its length as ``count``.
    """
    count = count or len(values)
    records = ({"at": at, "value": value} for at, value in zip(times_of(way, count), values, strict=True))
    rejected = []
    panes = list(query_of(_WAYS[way][0], **folds).run(records, aside=rejected.append))
    assert rejected == []
    (results,) = [pane.value for pane in panes if pane.start == 0]
    return results
