"""The errors of host pages and their leases. The compiled core reports numbers; the sentences are written here."""

from __future__ import annotations

import os
from errno import ENOENT

from flocktime._common import export_from
from flocktime._common.errors import ClockError, _FileError

TYPE_CHECKING = False  # importing typing costs more than all of this package
if TYPE_CHECKING:
    from flocktime._backend import Timestamp


class PageError(_FileError):
    """A host page cannot be used. It was not changed. An ``OSError`` with ``errno`` and ``filename``, if they are known.

    Attributes:
        path: the file.
        reason: ``"os"`` (the operating system refuses), ``"size"``, ``"foreign"`` (not a page), ``"version"``,
            ``"damaged"``, ``"copied"`` (a copy or a restored backup), ``"busy"`` (another process does not finish
            writing), ``"unshared"`` (other processes use the page, and this one does not see their memory), ``"taken"``
            (another flock member publishes on the page), ``"shared"`` (other processes use the node id) or
            ``"unsupported"``.
    """


class LeaseExpired(ClockError):
    """A timestamp is beyond the lease of its host page, and the lease was not renewed in time.

    Attributes:
        path: the file of the page.
        timestamp: the timestamp that was not issued.
        bound: the end of the lease. All timestamps of the page are below it.
        errno: the error number of the latest renewal, or ``None`` if it is only late.
    """

    path: str | None = None
    timestamp: Timestamp | None = None
    bound: Timestamp | None = None
    errno: int | None = None


def _page(path: str, why: str, what: str, number: int) -> PageError:
    damaged = "its header is damaged" if what == "header" else "both of its lease records are damaged"
    failure = f"{what} failed: {os.strerror(number)}" if number else f"{what} failed"
    complaint = {
        "os": "its folder does not exist" if (what, number) == ("creating it", ENOENT) else failure,
        "size": "it is empty" if number == 0 else f"it has {number} bytes instead of 12288 or 16384",
        "foreign": "it is not a host page of flocktime",
        "version": f"its format has major version {number}, and this flocktime reads version 1. Use a later flocktime",
        "damaged": f"{damaged}. Remove the file to start with a new node id",
        "copied": "it is a copy or a restored backup, so newer timestamps may exist. Remove the file to start with a new node id",
        "busy": f"process {number} does not finish writing to it. Continue or end that process",
        "unshared": "other processes use it, and this one has no access to their shared memory in /dev/shm. Give their "
        "containers the same /dev/shm and their users the same group, or end the other processes",
        "taken": f"process {number} already publishes time on it; only one flock member per host may",
        "unsupported": f"it needs {what}",
    }[why]
    errno = number if why == "os" and number else None
    return PageError(f"cannot use the host page {path}: {complaint}", path=path, reason=why, errno=errno)


def _lease_expired(path: str, timestamp: Timestamp, bound: Timestamp, errno: int | None) -> LeaseExpired:
    why = "its renewal is late" if errno is None else f"its renewal failed: {os.strerror(errno)}"
    ahead_s = (timestamp.physical_us - bound.physical_us) / 1e6
    beyond = f"{ahead_s:.6f} s" if timestamp.epoch == bound.epoch else f"{timestamp.epoch - bound.epoch} epochs"
    message = f"the lease of the host page {path} has expired: the next timestamp is {beyond} beyond it, and {why}"
    return LeaseExpired(message, path=path, timestamp=timestamp, bound=bound, errno=errno)


def _shared(path: str, node: int) -> PageError:
    message = (
        f"cannot reset the clock of the host page {path}, because all processes that open it use its node id {node:012x}. "
        "Advance the epoch, or stop them and remove the file. In tests, use a clock without a host page"
    )
    return PageError(message, path=path, reason="shared")


export_from("flocktime", globals())
