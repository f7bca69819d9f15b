"""Timestamps in all their forms, message headers, ``tracestate`` and ``flocktime-after``.

Each input gives a result or a typed error. Both backends agree, a result survives a round trip, and no header moves a clock
beyond its drift limit. The first byte of an input selects one of ``PROMISES``.
"""

import logging
import re
from typing import NamedTuple
from urllib.parse import quote, unquote_to_bytes
from uuid import UUID

from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from flocktime import InvalidTimestamp, Timestamp, TimestampRefused, _core, _pure
from flocktime.integrations import headers
from flocktime.integrations._shared.carriers import read_headers, remove_headers
from flocktime.integrations.opentelemetry import FlocktimePropagator, TracestatePropagator
from flocktime.order import InvalidVersionVector, VersionVector

PARSERS = ["_pure/text.py", "order/version_vector.py", "integrations/headers.py", "integrations/_shared/carriers.py"]
MAX_LENGTH = 600
IS_JSON = False

NOW = Timestamp(1_795_399_074_123_456, 7, node=0x0123456789AB)
#: The default drift limit is 500 ms, and a full logical counter carries into the next microsecond.
LATEST_US = NOW.physical_us + 500_001
TRACEPARENT = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"
VECTOR_ENTRY = re.compile(r"((?:[A-Za-z0-9._:/#-]|%[0-9A-F]{2})+)=([1-9][0-9]{0,18})")


class Rejection(NamedTuple):
    message: str
    form: str
    reason: str
    position: int | None


def text_of(data):
    try:
        return data.decode(errors="surrogatepass")
    except UnicodeError:
        return data.decode("latin-1")


def running_clock(backend=_core):
    clock = backend.Clock(source=backend.ManualSource(NOW.physical_us), node=1)
    clock.now()
    return clock


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except InvalidTimestamp as error:
        return Rejection(str(error), error.form, error.reason, error.position)


def all_forms(stamp):
    return str(stamp), repr(stamp), stamp.to_hex(), bytes(stamp), stamp.to_datetime(), outcome(stamp.to_uuid)


def assert_backends_agree(form, value):
    """Both backends give the same error, or the same timestamp, whose only encoding in this form is ``value``."""
    compiled = outcome(getattr(_core.Timestamp, f"from_{form}"), value)
    pure = outcome(getattr(_pure.Timestamp, f"from_{form}"), value)
    if isinstance(compiled, Rejection) or isinstance(pure, Rejection):
        assert compiled == pure, (compiled, pure)
        return
    assert all_forms(compiled) == all_forms(pure), (compiled, pure)
    encoded = int(compiled) if form == "int" else getattr(compiled, f"to_{form}")()
    assert encoded == value, (encoded, value)


def text_forms_agree(data):
    for form in "str", "hex", "json":
        assert_backends_agree(form, text_of(data))


def binary_forms_agree(data):
    assert_backends_agree("bytes", data)
    assert_backends_agree("int", int.from_bytes(data))
    assert_backends_agree("int", int.from_bytes(data, signed=True))
    if len(data) == 16:
        assert_backends_agree("uuid", UUID(bytes=data))


def carriers(data):
    """Yield the lines ``name:value`` in the types that servers and brokers use."""
    raw = [line.partition(b":")[::2] for line in data.split(b"\n")]
    as_in_http = [(text_of(name), text_of(value)) for name, value in raw]
    as_in_kafka = [(text_of(name), value or None) for name, value in raw]
    for pairs in raw, as_in_http, as_in_kafka:
        yield dict(pairs)
        yield pairs


def header_shortcuts_agree(data):
    """The compiled shortcuts either decline, or do what the Python rules do."""
    for carrier in carriers(data):
        found = _core.read_ordinary(carrier)
        assert found is None or found == read_headers(carrier), carrier
        rest = carrier.copy()
        form = _core.remove_ordinary(rest)
        if form is not None:
            assert form == remove_headers(carrier), carrier
            assert rest == carrier


def extract_protects_the_clock(data):
    """``extract`` never raises, and merges a timestamp as the pure clock does."""
    for carrier in carriers(data):
        received = headers.extract(running_clock(), carrier, sender=text_of(data[:20]))
        assert received.timestamp.physical_us <= LATEST_US, received
        assert received.timestamp.epoch <= 1, received
        if received.remote is None:
            continue
        try:
            expected = running_clock(_pure).update(_pure.Timestamp.from_int(int(received.remote)))
        except TimestampRefused as error:
            expected = error
        if isinstance(expected, TimestampRefused):
            assert type(received.error) is type(expected), received
        else:
            assert int(received.timestamp) == int(expected), received


def inject_replaces_any_timestamp(data):
    for carrier in carriers(data):
        sent = headers.inject(running_clock(), carrier)
        assert read_headers(carrier) == (sent, None), carrier


def propagators_keep_the_order(data):
    """The first line is ``traceparent``, and the others are ``tracestate``. The next service ends up after this service."""
    parent, *states = text_of(data).split("\n")
    incoming = {"traceparent": parent, "tracestate": states, "flocktime": states}
    clock = running_clock()
    TracestatePropagator(clock).extract(incoming)
    FlocktimePropagator(clock).extract(incoming)
    assert clock.now().physical_us <= LATEST_US

    outgoing = {"traceparent": TRACEPARENT}
    TracestatePropagator(clock).inject(outgoing, TraceContextTextMapPropagator().extract(incoming))
    if "tracestate" in outgoing:
        following = _core.Clock(source=_core.ManualSource(NOW.physical_us), node=2)
        TracestatePropagator(following).extract(outgoing)
        assert following.last > clock.last, outgoing


def vector_by_the_manual(text):
    """An independent reader of ``flocktime-after``. It returns ``None`` for a malformed header."""
    positions = {}
    for element in text.split(","):
        entry = element.strip(" \t")
        if not entry:
            continue
        match = VECTOR_ENTRY.fullmatch(entry)
        if match is None:
            return None
        name, position = unquote_to_bytes(match[1]).decode(errors="replace"), int(match[2])
        is_canonical = quote(name, safe=":/#").replace("~", "%7E") == match[1]
        if not is_canonical or name.startswith("#") or len(name.encode()) > 128 or position >= 2**63:
            return None
        positions[name] = max(positions.get(name, 0), position)
    return VersionVector(positions) if len(positions) <= 64 else None


def vectors_follow_the_manual(data):
    expected = vector_by_the_manual(text_of(data))
    for header in data, text_of(data):
        try:
            vector = VersionVector.from_header(header)
        except InvalidVersionVector as error:
            vector, position = None, error.position
        assert vector == expected, (vector, expected)
        if vector is None:
            assert 0 <= position <= len(header)
        else:
            assert VersionVector.from_header(vector.to_header()) == vector


PROMISES = [
    text_forms_agree,
    binary_forms_agree,
    header_shortcuts_agree,
    extract_protects_the_clock,
    inject_replaces_any_timestamp,
    propagators_keep_the_order,
    vectors_follow_the_manual,
]


def check(data):
    logging.disable()  # Most inputs would log a warning.
    if data:
        PROMISES[data[0] % len(PROMISES)](data[1:])


def seed(promise, content):
    return bytes([PROMISES.index(promise)]) + (content.encode() if isinstance(content, str) else content)


def seeds():
    yield seed(binary_forms_agree, NOW.to_uuid().bytes)
    for stamp in NOW, Timestamp.MIN, Timestamp.MAX:
        yield seed(binary_forms_agree, bytes(stamp))
        for text in str(stamp), stamp.to_hex(), stamp.to_json():
            yield seed(text_forms_agree, text)
    message = f"Content-Type:text/plain\nflocktime:{NOW.to_hex()}"
    for promise in header_shortcuts_agree, extract_protects_the_clock, inject_replaces_any_timestamp:
        yield seed(promise, message)
        yield seed(promise, f"{message}\nflocktime-flock:ZnQB")
    yield seed(propagators_keep_the_order, f"{TRACEPARENT}\nflocktime={NOW.to_hex()},shop=7")
    yield seed(propagators_keep_the_order, f"{TRACEPARENT}\n{NOW.to_hex()}")
    for positions in (
        {"orders/3": 1042, "stock/1": 7},
        {"orders/3": 1042, "stock/1#customer 17": 2**63 - 1, "é": 1},
        {f"log{number}": 1 for number in range(64)},
        {"n" * 128: 5},
    ):
        yield seed(vectors_follow_the_manual, VersionVector(positions).to_header())
