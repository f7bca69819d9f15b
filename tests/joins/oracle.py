"""DuckDB's results for the same events. It reads the text of each timestamp, and uses no code of flocktime."""

import json

import duckdb

COLUMNS = {"kind": "VARCHAR", "flocktime": "VARCHAR", "id": "BIGINT", "product": "BIGINT", "cents": "BIGINT"}

EVENTS = """
    CREATE TABLE events AS
    SELECT *, epoch_us(substr(flocktime, 7, 26)::TIMESTAMP) AS us
    FROM (SELECT unnest(from_json(?, '{structure}'), recursive := true))
"""
AS_OF_JOIN = """
    SELECT orders.id, prices.cents
    FROM (FROM events WHERE kind = 'order') AS orders
    ASOF LEFT JOIN (FROM events WHERE kind = 'price') AS prices
    ON orders.product = prices.product AND orders.flocktime >= prices.flocktime
"""
INTERVAL_JOIN = """
    SELECT requests.id, responses.id IS NOT NULL
    FROM (FROM events WHERE kind = 'request') AS requests
    LEFT JOIN (FROM events WHERE kind = 'response') AS responses
    ON requests.id = responses.id AND abs(responses.us - requests.us) < ?
"""


def prices(events):
    """Return the price of each order by its id, or ``None`` if the product had no price yet."""
    return _select(events, AS_OF_JOIN)


def answers(events, timeout_s):
    """Return for each request's id whether its response is less than the timeout away."""
    return _select(events, INTERVAL_JOIN, timeout_s * 10**6)


def differences(found, expected):
    """Return the found and the expected value of each id for which they differ."""
    pairs = {key: (found.get(key, "absent"), expected.get(key, "absent")) for key in found.keys() | expected.keys()}
    return {key: pair for key, pair in pairs.items() if pair[0] != pair[1]}


def _select(events, statement, *parameters):
    with duckdb.connect(config={"threads": 1}) as database:
        database.execute(EVENTS.format(structure=json.dumps([COLUMNS])), [json.dumps(events)])
        return dict(database.execute(statement, parameters).fetchall())
