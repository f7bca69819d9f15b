"""A member's status, as ``flocktime status`` reads it from a node or from the report of a host page.

Any JSON gives a ``FlockStatus`` or raises ``InvalidStatus``. An accepted status survives a round trip, and can be shown.
"""

import json

from flocktime.cli._shared.status_text import _COLUMNS, summary
from flocktime.flock._parsing import InvalidStatus, parse_status
from tests.cli.statuses import ALONE, FULL
from tests.repository import ROOT

PARSERS = ["flock/_parsing.py"]
MAX_LENGTH = 12_000
IS_JSON = True


def as_json(status):
    """Statuses are compared as text, because NaN differs from itself."""
    return json.dumps(status.as_dict())


def survives_a_round_trip(status):
    text = as_json(status)
    assert as_json(parse_status(json.loads(text))) == text


def can_be_shown(status):
    """This computes each text of the table, but does not lay the table out, which is slow."""
    for _, text in summary(status):
        assert text.isprintable(), ascii(text)
    for peer in status.peers:
        for _, cell_of in _COLUMNS.values():
            cell_of(peer)


def check(data):
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):  # Both readers catch these errors of the standard library.
        return
    try:
        status = parse_status(value)
    except InvalidStatus:
        return
    survives_a_round_trip(status)
    can_be_shown(status)


def seeds():
    for status in FULL, ALONE:
        yield as_json(status).encode()
    file = ROOT / "tests" / "compatibility" / "previous" / "status.json"
    yield json.dumps(json.loads(file.read_bytes())).encode()
