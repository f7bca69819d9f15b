"""Redis entries and Kafka messages, which the real collectors read from mocks.

The first byte selects the query, and the second byte the source and the sink. Each further line is an entry or a message.

- No entry or message ends a collector, or prevents its restart. The exception is a Kafka timestamp that no date can
  represent, which raises an error with a remedy.
- A table can store each pane.
"""

import json

import flocktime.stream as fs
from flocktime.stream._table import cells
from tests.fuzz.targets._queries import START_MS, event, queries_of, record
from tests.fuzz.targets._sources import Kafka, Redis, delete_database, follow

PARSERS = [
    "stream/redis/_entries.py",
    "stream/redis/_depth.py",
    "stream/kafka/_running/feed.py",
    "stream/kafka/_running/timing.py",
]
MAX_LENGTH = 12_000
IS_JSON = True

STREAMS = [
    fs.Stream(time="ms", unit="ms", max_delay=2),
    fs.Stream(time="flocktime", max_delay=2),
    fs.Stream(time="iso", max_delay=2),
    fs.Stream(max_delay=2),
]
QUERIES = queries_of(STREAMS)
MOST_LINES = 8
#: The flags in the second byte. A table is slow, so it is used only if all bits of its flag are set.
ON_KAFKA = 0b000001
BEGINS_WELL = 0b000010
WITH_TABLE = 0b111100


def seeds():
    lines = b"\n".join(event(second, "a", value) for second, value in enumerate([1, 2.5, "3"]))
    for choice in range(len(QUERIES)):
        yield bytes([choice, choice % 4]) + lines
    for flags in WITH_TABLE, WITH_TABLE | ON_KAFKA:
        yield bytes([0, flags]) + lines
    for choice in range(0, len(QUERIES), 15):
        yield bytes([choice, ON_KAFKA]) + b"T%d %b" % (START_MS, event(0))
        yield bytes([choice, ON_KAFKA]) + b"T%d %b" % (1000 * START_MS, event(0))
    yield bytes([0, 0]) + b"flocktime\t%b\tjson\t%b" % (record(0)["flocktime"].encode(), event(0))
    yield bytes([0, 0]) + b"ms\t%d\tkey\ta\tvalue\t1.5" % START_MS


def check(data):
    if len(data) < 2:
        return
    query = QUERIES[data[0] % len(QUERIES)]
    flags = data[1]
    source = Kafka() if flags & ON_KAFKA else Redis()
    collect = follow if flags & WITH_TABLE == WITH_TABLE else check_panes
    delete_database()

    if flags & BEGINS_WELL:
        source.add(0, event(0))
    for second, line in enumerate(data[2:].split(b"\n")[:MOST_LINES]):
        source.add(second, line)
    try:
        collect(source, query)
    except (ValueError, OverflowError) as error:
        if "pass max_timestamps=" in str(error):
            return
        raise
    for second in 13, 60, 200_000:  # These events close the windows of every query.
        source.add(second, event(second))
    collect(source, query)


def check_panes(source, query):
    """Each cell of a pane's row is text that both databases accept, and both encoders of results agree."""
    for pane in source.panes(query):
        value = cells.result_json(pane.value)
        json.loads(value, parse_int=str)
        assert cells.results_json([pane.value]) == [value]
        key = cells.key_text(pane.key) or ""
        for text in value, key, cells.key_id(pane.key), cells.time_text(pane.start), cells.time_text(pane.end):
            assert b"\0" not in text.encode()
