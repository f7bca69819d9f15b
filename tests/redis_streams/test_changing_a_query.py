"""The guide "Change a query" on a real Redis."""

import json
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer, results
from tests.docs.changing import PAGE, follow_the_guide, now_ms
from tests.docs.pages import recipe, source
from tests.redis_streams.collecting import PAST
from tests.waiting import until

pytestmark = pytest.mark.processes


def test_a_reader_of_the_view_sees_no_gap_and_no_duplicate(server, client, database):
    """Redis has deleted the first events, so only the old table has their rows."""
    started_ms = now_ms()

    def send(event, timestamp, arrival_ms):
        entry_id = f"{arrival_ms}-*" if arrival_ms < started_ms else "*"
        return int(client.xadd("events", {"flocktime": timestamp, "json": json.dumps(event)}, entry_id).split(b"-")[0])

    def trim():
        assert client.xtrim("events", minid=started_ms - 85_500, approximate=False)

    def retire():
        for command in source(PAGE, "XGROUP DESTROY", ('redis-cli -u "$REDIS_URL"', "")).splitlines():
            assert client.execute_command(*shlex.split(command))
        assert [group["name"] for group in client.xinfo_groups("events")] == [b"flocktime:calls_2"]

    follow_the_guide(database, send=send, adapt=str, trim=trim, retire=retire, REDIS_URL=server.url)


def counts(*, max_delay=2, size=10**9, by="customer", lateness=0, where=bool, **added):
    """Its window stays open, and each event updates the row."""
    stream = fs.Stream(time="flocktime", max_delay=max_delay).filter(where)
    return stream.window(fs.Tumbling(size), by=by, lateness=lateness, early=fs.Count(1)).agg(n=fs.count(), **added)


def collect_one(client, database, query, event, **options):
    """Push an event, and run the collector until it has stored its row."""
    writer = Writer(client, "events", clock=Clock())
    writer.push(event)
    writer.flush()
    stop = threading.Event()
    with fs.Table(database.url, "results") as table, ThreadPoolExecutor(1) as thread:
        panes = results(query, client, "events", name="calls", retention=None, stop=stop, **options)
        collector = thread.submit(table.follow, panes)
        try:
            # The progress can include an event before its row is stored, so it is not enough to wait for the progress.
            stored = f"SELECT 1 FROM results WHERE value ->> 'n' = {client.xlen('events')}"
            until(lambda: collector.done() or database.sql(stored), ignoring=[database.connection.Error])
        finally:
            stop.set()
        collector.result()


CALL = {"customer": "acme", "route": "/pay"}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
class TestInPlace:
    """The column "On Redis" of the page's table. The query changes between two events of one window."""

    @pytest.fixture(autouse=True)
    def _first_event(self, client, database):
        collect_one(client, database, counts(), CALL)

    @pytest.mark.parametrize(
        "change", [{"max_delay": 30}, {"lateness": 300}, {"where": lambda event: "route" in event}]
    )
    def test_delays_and_filters_keep_the_window(self, client, database, change):
        """The guide says that delays can change in place, and that a changed filter is not detected."""
        collect_one(client, database, counts(**change), CALL)
        assert database.rows() == [("acme", {"n": 2})]

    def test_an_added_aggregate_is_none_in_an_open_window(self, client, database):
        """The guide says so, because the checkpoint lacks the earlier events."""
        collect_one(client, database, counts(routes=fs.collect("route")), CALL)
        assert database.rows() == [("acme", {"n": 2, "routes": None})]

    def test_a_renamed_field_keeps_its_row(self, client, database):
        """The guide's ``decode`` translates the new field, so the key stays the same."""
        decode = recipe(PAGE, "def decode")["decode"]
        collect_one(client, database, counts(), {"account": "acme"}, decode=decode)
        assert database.rows() == [("acme", {"n": 2})]

    @pytest.mark.parametrize("change", [{"size": 60}, {"by": "route"}])
    def test_another_window_or_key_is_refused(self, client, database, change):
        """The guide says that these changes raise ``InvalidState``."""
        with pytest.raises(fs.InvalidState):
            collect_one(client, database, counts(**change), CALL)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_collector_logs_each_changed_aggregate_once_per_start(client, database, caplog):
    """It restores the checkpoint of Redis, and also the checkpoint of its table."""
    collect_one(client, database, counts(routes=fs.collect("route")), CALL)
    collect_one(client, database, counts(last=fs.max("route")), CALL)
    assert caplog.text.count("are discarded: routes") == 1
    assert caplog.text.count("when they were added: last") == 1
    collect_one(client, database, counts(last=fs.max("route")), CALL)
    assert caplog.text.count("are discarded: routes") == 1
    assert caplog.text.count("when they were added: last") == 2


def test_a_look_at_the_results_changes_nothing(client, capsys):
    """The guide's batch leaves the collector's state in Redis as it was."""
    for ms in PAST, PAST + 1:
        client.xadd("events", {"flocktime": str(Timestamp(1000 * ms)), "json": json.dumps(CALL)})
    before = client.dump("events")
    calls = recipe(PAGE, 'name="calls_2"', ("source = ", "# "), ("fs.Table", "# "), ('["status"] < 500', ""), fs=fs)
    recipe(PAGE, "xrevrange", client=client, calls=calls["calls"])
    assert capsys.readouterr().out.endswith(" {'n': 2}\n")
    assert (client.keys(), client.dump("events")) == ([b"events"], before)
