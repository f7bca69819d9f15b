"""Finds the blocks of the guide to joins."""

import re

from tests.docs.pages import recipe, source

GUIDE = "guide/joins.md"


def with_prices():
    """Return the function that looks up prices in process."""
    return recipe(GUIDE, "def with_prices")["with_prices"]


def matcher_code(timeout_s, stream):
    """Return the code that defines ``calls``, without its example. ``stream`` is from the guide's table of sources."""
    code = source(GUIDE, "calls = both", ("fs.Session(30)", f"fs.Session({timeout_s})"))
    definition, _ = code.split("events = [")
    definition, replaced = re.subn(r"^stream = .*", f"stream = {stream}", definition, flags=re.MULTILINE)
    assert replaced == 1
    return definition


def stamped_matcher(timeout_s):
    """Return the query that matches the events of ``in_order``."""
    names = {}
    exec(matcher_code(timeout_s, "fs.Stream()"), names)
    return names["calls"]


def answers(sessions):
    """Return for each request's id whether it was answered in time. ``sessions`` are pairs of an id and ``seen``."""
    return {key: "response" in seen for key, seen in sessions if "request" in seen}
