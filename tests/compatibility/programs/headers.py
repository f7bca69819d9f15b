"""Timestamps in the headers of messages."""

from __future__ import annotations

from flocktime.integrations.headers import counters, extract, inject
from tests.compatibility.programs import Results, at, attributes, manual_clock, renamed


def sending() -> Results:
    headers = {"accept": "*/*"}
    yield "result", inject(manual_clock(), headers)
    yield "headers", headers


def receiving() -> Results:
    sent = at(0.25).to_hex()
    messages = {
        "dictionary": {"flocktime": sent},
        "capital letter": {"Flocktime": sent},
        "pairs of bytes": [(b"flocktime", sent.encode())],
        "twice": [("flocktime", at(0.1).to_hex()), ("flocktime", sent)],
        "joined by a proxy": {"flocktime": f"{at(0.1).to_hex()}, {sent}"},
        "absent": {},
        "empty": {"flocktime": ""},
        "malformed": {"flocktime": "yesterday"},
        "no text": {"flocktime": 5},
        "an hour ahead": {"flocktime": at(3600).to_hex()},
    }
    for label, headers in messages.items():
        received = extract(manual_clock(), headers)
        yield label, [renamed(received, "timestamp", "stamp"), attributes(received, "remote outcome error")]

    clock = manual_clock()
    for headers in messages.values():
        extract(clock, headers)
    yield "counters", [counters(clock)[outcome] for outcome in ("adopted", "absent", "malformed", "refused")]
