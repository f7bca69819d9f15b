"""The fixtures ``source`` and ``follow``, which run ``Table.follow`` to the end of a stream."""

import threading
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime.stream._table import transactions
from flocktime.stream.redis import results
from tests.redis_streams.collecting import fill, set_constants

only_postgresql = pytest.mark.parametrize("database", ["postgresql"], indirect=True)
only_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)

#: 2100-01-01. While the ids are ahead of the server's time, they alone decide the log clock.
FUTURE = 4_102_444_800_000
MINUTES = fs.Stream().window(fs.Tumbling(60), by="key").agg(n=fs.count())


@pytest.fixture(name="source")
def source_fixture(client, monkeypatch):
    """Creates a source that stops when it has read the stream, and has no more output."""
    stop = threading.Event()

    def sleep(seconds):
        if seconds:  # A pause of 0 s only separates the batches that were read ahead.
            stop.set()

    def create(query=MINUTES, name="test", retention=None, **options):
        stop.clear()
        return results(query, client, "events", name=name, retention=retention, stop=stop, **options)

    monkeypatch.setattr("flocktime.stream.redis._collecting.steps.time", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(transactions, "RETRY_S", 0.01)
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    return create


@pytest.fixture(name="follow")
def follow_fixture(source, client, database):
    """Adds an event in each of these minutes, and follows the stream to its end. The last minute stays open."""

    def run(*minutes, url=database.url, **options):
        for minute in minutes:
            fill(client, 1, start=FUTURE + 60_000 * minute, key=minute)
        with fs.Table(url, "results") as table:
            table.follow(source(**options))

    return run
