"""The fields of a status that have no declared type."""

import json

import pytest

from flocktime.flock._parsing import InvalidStatus, parse_status
from tests.cli.statuses import ALONE


def status_with_nesting(depth):
    return json.loads(json.dumps(ALONE.as_dict())) | {"io": {"failure": json.loads("[" * depth + "]" * depth)}}


def test_nesting_is_limited() -> None:
    """An accepted status can be converted to JSON again, as ``flocktime status`` does with the report of a host page."""
    assert parse_status(status_with_nesting(100)).as_dict()["io"] == status_with_nesting(100)["io"]
    with pytest.raises(InvalidStatus, match="nested too deeply"):
        parse_status(status_with_nesting(1200))
