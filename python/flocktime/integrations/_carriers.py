"""What integrations share beside ``inject`` and ``extract``: clocks as arguments, names of servers, headers of any type."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

from flocktime import Clock

if TYPE_CHECKING:
    from flocktime import Flock

#: The name of the header, in lower case as in ASGI and HTTP/2. Its value is ``Timestamp.to_hex()``, 32 characters.
HEADER: Final = "flocktime"
#: The name of the second header of a flock. Its value is ``Flock.header()`` or ``Flock.reply()``: 224 characters, or 246
#: while the member announces a joint step.
FLOCK_HEADER: Final = "flocktime-flock"
HEADER_NAMES: Final[dict[str | bytes, str]] = {
    HEADER: HEADER,
    HEADER.encode(): HEADER,
    FLOCK_HEADER: FLOCK_HEADER,
    FLOCK_HEADER.encode(): FLOCK_HEADER,
}
_MAX_NAME_BYTES: Final = 255


def clock_and_flock(clock: Clock | Flock) -> tuple[Clock, Flock | None]:
    """The clock of an argument that may be a flock. Raises ``TypeError`` for anything else."""
    if isinstance(clock, Clock):
        return clock, None
    if not isinstance(getattr(clock, "clock", None), Clock):
        raise TypeError(f"clock must be a Clock or a Flock, not {type(clock).__name__}")
    return clock.clock, clock


def server_names(scheme: str, host: str | None, port: int | None) -> tuple[str | None, str]:
    """The names of an HTTP server for ``inject(to=...)`` and ``extract(sender=...)``.

    The first is ``host:port``, or ``None`` if that is too long. The second is the URL without the path and query, which may
    contain secrets.
    """
    shown = f"[{host}]" if ":" in (host or "") else host
    name = f"{shown}:{port or (443 if scheme == 'https' else 80)}"
    return name if len(name.encode()) <= _MAX_NAME_BYTES else None, f"{scheme}://{shown}" + (f":{port}" if port else "")


@contextmanager
def closed_on_error(response: Any) -> Iterator[None]:
    """Close a response if the clock fails, so that its pool can open a new connection."""
    try:
        yield
    except BaseException:
        response.close()
        raise


def check_headers(headers: object) -> None:
    """Raise ``TypeError`` for anything but the headers of a message."""
    if headers is None or isinstance(headers, str | bytes):  # text is the value of the header instead of all headers
        raise TypeError(f"headers must be a mapping or pairs such as {{'{HEADER}': ...}}, not {type(headers).__name__}")


def replace_headers(headers: Any) -> Callable[[str, str], None]:
    """Remove both headers. Returns a function that adds one, in the types that the others have."""
    check_headers(headers)
    is_mapping = hasattr(headers, "items")  # not every mapping of headers is a Mapping
    first_name, first_value = next(iter(headers.items() if is_mapping else headers), ("", ""))
    if is_mapping:
        for name in [name for name in headers if _known(name)]:
            if name in headers:  # some mappings have a name several times, and remove all at once
                del headers[name]
    else:
        headers[:] = [pair for pair in headers if not _known(pair[0])]

    def add(name: str, value: str) -> None:
        typed_name = name.encode() if isinstance(first_name, bytes) else name
        # Only Kafka has headers without a value, and its values are bytes.
        typed_value = value.encode() if first_value is None or isinstance(first_value, bytes) else value
        if is_mapping:
            headers[typed_name] = typed_value
        else:
            headers.append((typed_name, typed_value))

    return add


def _known(name: object) -> str | None:
    """``HEADER`` or ``FLOCK_HEADER`` if it is one of them, in any case and type."""
    return HEADER_NAMES.get(name.lower()) if isinstance(name, str | bytes) else None
