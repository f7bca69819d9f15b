"""Argument helpers for integrations: clocks as arguments, names of servers, and headers of any type.

``read_headers`` and ``remove_headers`` define the rules. The compiled backend has a shortcut for each of them, which handles
ordinary headers and returns ``None`` for all others: ``read_ordinary(headers) or read_headers(headers)``.
"""

from __future__ import annotations

from functools import lru_cache
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from flocktime import Clock, InvalidTimestamp, Timestamp
from flocktime._parsing.timestamps import parse_timestamp

if TYPE_CHECKING:
    from flocktime import Flock

#: The name of the header, in lower case as in ASGI and HTTP/2. Its value is ``Timestamp.to_hex()``, 32 characters.
#: A receiver also accepts the text form.
HEADER: Final = "flocktime"
#: The name of the second header of a flock. Its value is ``Flock.header()`` or ``Flock.reply()``: 224 characters, or 246
#: while the member announces a joint step.
FLOCK_HEADER: Final = "flocktime-flock"
_HEADER_NAMES: Final[dict[str | bytes, str]] = {
    HEADER: HEADER,
    HEADER.encode(): HEADER,
    FLOCK_HEADER: FLOCK_HEADER,
    FLOCK_HEADER.encode(): FLOCK_HEADER,
}
#: A message with more headers counts as malformed.
MAX_HEADERS: Final = 1_000
_MAX_NAME_BYTES: Final = 255

#: How a header is added: whether the headers are a mapping, whether names are ``bytes``, and whether values are ``bytes``.
Form = tuple[bool, bool, bool]


def clock_and_flock(clock: Clock | Flock) -> tuple[Clock, Flock | None]:
    """The clock of an argument that may be a flock. Raises ``TypeError`` for anything else."""
    if isinstance(clock, Clock):
        return clock, None
    its_clock = getattr(clock, "clock", None)
    if not isinstance(its_clock, Clock):
        raise TypeError(f"clock must be a Clock or a Flock, not {type(clock).__name__}")
    return its_clock, clock


@lru_cache(maxsize=256)
def server_names(scheme: str, host: str | None, port: int | None) -> tuple[str | None, str]:
    """The names of an HTTP server for ``inject(to=...)`` and ``extract(sender=...)``.

    The first is ``host:port``, or ``None`` if that is too long. The second is the URL without the path and query, which may
    contain secrets.
    """
    shown = f"[{host}]" if ":" in (host or "") else host
    name = f"{shown}:{port or (443 if scheme == 'https' else 80)}"
    return name if len(name.encode()) <= _MAX_NAME_BYTES else None, f"{scheme}://{shown}" + (f":{port}" if port else "")


def read_headers(headers: Any) -> tuple[Timestamp | InvalidTimestamp | None, str | None]:
    """Return the timestamp of a message, or what is wrong with it, and the flock's header. Each is ``None`` if it is absent."""
    if headers is None:
        return None, None
    _check_headers(headers)
    items = getattr(headers, "items", None)
    pairs = list(islice(headers if items is None else items(), MAX_HEADERS + 1))
    if len(pairs) > MAX_HEADERS:
        return _malformed(f"more than {MAX_HEADERS} headers"), None
    found: dict[str, list[Any]] = {HEADER: [], FLOCK_HEADER: []}
    for name, value in pairs:
        # This is ``_is_ours``, inline for speed.
        if isinstance(name, (str, bytes)) and (known := _HEADER_NAMES.get(name.lower())):
            found[known].append(_text(value))
    sent = _parsed(found[HEADER]) if found[HEADER] else None
    # Several headers are joined, so that the flock refuses and counts them.
    signed = ",".join(map(str, found[FLOCK_HEADER])) if found[FLOCK_HEADER] else None
    return sent, signed


def remove_headers(headers: Any) -> Form:
    """Remove both headers. Returns the form for new headers, which get the types of the first header."""
    _check_headers(headers)
    is_mapping = hasattr(headers, "items")  # not every mapping of headers is a Mapping
    first_name, first_value = next(iter(headers.items() if is_mapping else headers), ("", ""))
    if is_mapping:
        for name in [name for name in headers if _is_ours(name)]:
            if name in headers:  # some mappings have a name several times, and remove all at once
                del headers[name]
    else:
        headers[:] = [pair for pair in headers if not _is_ours(pair[0])]
    # Only Kafka has headers without a value, and its values are bytes.
    return is_mapping, isinstance(first_name, bytes), first_value is None or isinstance(first_value, bytes)


def add_header(headers: Any, form: Form, name: str, value: str) -> None:
    """Add a header in the form that ``remove_headers`` has returned."""
    is_mapping, has_byte_names, has_byte_values = form
    typed_name = name.encode() if has_byte_names else name
    typed_value = value.encode() if has_byte_values else value
    if is_mapping:
        headers[typed_name] = typed_value
    else:
        headers.append((typed_name, typed_value))


def _check_headers(headers: object) -> None:
    """Raise ``TypeError`` for anything but the headers of a message."""
    if headers is None or isinstance(headers, (str, bytes)):  # text is the value of the header instead of all headers
        raise TypeError(f"headers must be a mapping or pairs such as {{'{HEADER}': ...}}, not {type(headers).__name__}")


def _is_ours(name: object) -> bool:
    """Whether this is ``HEADER`` or ``FLOCK_HEADER``, in any case and type."""
    return isinstance(name, (str, bytes)) and name.lower() in _HEADER_NAMES


def _text(value: Any) -> Any:
    return bytes(value).decode("latin-1") if isinstance(value, (bytes, bytearray, memoryview)) else value


def _parsed(values: list[Any]) -> Timestamp | InvalidTimestamp:
    if len(values) > 1:
        return _malformed(f"sent {len(values)} times")
    if not isinstance(values[0], str):
        return _malformed(f"{type(values[0]).__name__} instead of text")
    try:
        return parse_timestamp(values[0])
    except InvalidTimestamp as error:
        return error.with_traceback(None)  # the traceback would keep the request in memory


def _malformed(reason: str) -> InvalidTimestamp:
    return InvalidTimestamp(f"not a timestamp (header): {reason}", form="header", reason=reason)
