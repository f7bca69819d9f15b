"""Merged feeds, version vectors, progress and causal delivery."""

from __future__ import annotations

from flocktime.order import CausalBuffer, Progress, VersionVector, Watermark, in_order
from tests.compatibility.programs import Results, at, attempt, attributes, manual_clock


def _merged(*feeds: object) -> object:
    merged = in_order(*feeds, clock=manual_clock(), max_wait=600)
    return [attributes(each, "timestamp event feed late ahead missing") for each in merged]


def feeds() -> Results:
    yield "two", _merged([(at(-3), "a"), (at(-1), "c")], [(at(-2), "b")])
    yield "an empty feed", _merged([], [(at(-2), None)])
    yield "a watermark", _merged([Watermark(at(-3)), (at(-1), "b")], [(at(-2), "a")])
    yield "equal timestamps", _merged([(at(-1), "a")], [(at(-1), "b")])
    yield "no timestamp", attempt(_merged, [(5, "a")])


def lingering() -> Results:
    merged = in_order([(at(-3), "a"), (at(-1), "c")], [(at(-2), "b")], clock=manual_clock(), max_wait=600, linger=0.01)
    yield "order", [each.event for each in merged]
    yield "negative", attempt(in_order, [], linger=-1)


def version_vectors() -> Results:
    one, other = VersionVector({"orders/3": 1042, "stock/1#customer 17": 7}), VersionVector([("orders/3", 2000)])
    yield "header", [one.to_header(), VersionVector().to_header()]
    yield "parsed", [dict(VersionVector.from_header(header)) for header in (one.to_header(), b"")]
    yield "merged", [one | other, sorted((one | other).items())]
    yield "compared", [one <= other, one <= one | other, one.concurrent(other)]
    yield "malformed", attempt(VersionVector.from_header, "orders=x")
    yield "negative", attempt(VersionVector, {"orders": -1})


def progress() -> Results:
    applied = Progress()
    yield "advance", applied.advance("orders", 7)
    yield "missing", dict(applied.missing(VersionVector({"orders": 7, "stock": 2})))
    yield "applied", applied.wait_until(VersionVector({"orders": 5}), timeout=0)
    yield "not applied", attempt(applied.wait_until, VersionVector({"orders": 8}), timeout=0)


def causal_delivery() -> Results:
    buffer = CausalBuffer()
    yield "effect first", [buffer.push("paid", "payments", 5, after=VersionVector({"orders": 9})), buffer.pop()]
    yield "cause", buffer.push("created", "orders", 9)
    while delivery := buffer.pop():
        yield f"delivery of {delivery.message}", attributes(delivery, "log position late missing")
        buffer.done(delivery)
    yield "again", buffer.push("created", "orders", 9)
    yield "applied", sorted(buffer.applied.items())
    yield "statistics", attributes(buffer.stats(), "delivered duplicates held incomplete late")

    impatient = CausalBuffer(max_wait=0)
    impatient.push("answer", "b", 1, after=VersionVector({"a": 7}))
    yield "without its cause", dict(impatient.pop().missing)
