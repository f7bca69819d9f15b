"""Snapshots of the counters of clocks and event buffers, and of the status of host pages."""

from __future__ import annotations

from flocktime._common import export_from
from flocktime._common.former import add_keys

TYPE_CHECKING = False  # importing typing costs more than all of this package
if TYPE_CHECKING:
    from datetime import timedelta

    from flocktime._backend import Timestamp


class _Snapshot:
    """Values by name. The annotations of a subclass are the names."""

    def __init__(self, **values: object) -> None:
        self.__dict__.update({name: values[name] for name in sorted(type(self).__annotations__)})

    def as_dict(self) -> dict[str, object]:
        """Return the values as a dictionary, for metrics and JSON."""
        return add_keys(type(self).__name__, vars(self))

    def __eq__(self, other: object) -> bool:
        return vars(self) == vars(other) if isinstance(other, type(self)) else NotImplemented

    __hash__ = None  # type: ignore[assignment]  # it may hold values that have no hash

    def __repr__(self) -> str:
        shown = ", ".join(f"{name}={value!r}" for name, value in vars(self).items())
        return f"{type(self).__name__}({shown})"


class ClockStats(_Snapshot):
    """A snapshot of a clock's counters.

    Counters start at zero when the clock is created, and never decrease. A forked child continues from its parent's.
    Other threads may count on while the snapshot is taken, but each number is exact.

    Attributes:
        carries: how often 4,096 timestamps within one microsecond carried into ``physical_us``.
        backward_jumps: how often the source moved back against monotonic time. ``docs/clock.md`` has the threshold.
        forward_jumps: how often the source moved ahead against monotonic time.
        readings_out_of_range: readings before 1970 or after 2112. The clock used the nearest one inside.
        refused_drift: remote timestamps refused with ``DriftError``.
        refused_epoch: remote timestamps refused with ``EpochError``.
        refused_collision: remote timestamps refused with ``NodeCollision``.
        adopted_beyond_limit: remote timestamps merged beyond the drift limit (``on_drift="adopt"``).
        ignored: remote timestamps not merged (``on_drift="ignore"``).
        clamped: remote timestamps merged up to the drift limit (``on_drift="clamp"``).
        collisions_adopted: remote timestamps merged although they have this clock's node (``on_collision="adopt"``).
        epochs_adopted: steps to a higher epoch that a message brought.
        epochs_advanced: calls of ``advance_epoch``.
        resets: calls of ``reset``.
        forks: how often the clock took a new node id after a fork.
        last_reset: the reason given to the latest ``reset``, or ``None``.
        last_advance: the reason given to the latest ``advance_epoch``, or ``None``.
        refused_nodes: up to sixteen nodes refused for drift within the last ten minutes, the latest last.
        suspects_itself: there are three or more refused nodes. A clock that refuses most peers is probably wrong itself.
    """

    carries: int
    backward_jumps: int
    forward_jumps: int
    readings_out_of_range: int
    refused_drift: int
    refused_epoch: int
    refused_collision: int
    adopted_beyond_limit: int
    ignored: int
    clamped: int
    collisions_adopted: int
    epochs_adopted: int
    epochs_advanced: int
    resets: int
    forks: int
    last_reset: str | None
    last_advance: str | None
    refused_nodes: tuple[int, ...]
    suspects_itself: bool

    def __repr__(self) -> str:
        shown = ", ".join(f"{name}={value!r}" for name, value in vars(self).items() if value)
        return f"ClockStats({shown})"


class BufferStats(_Snapshot):
    """A snapshot of an event buffer's counters.

    ``pushed == drained + dropped + rejected + inside`` holds while no call is in progress. During calls of other
    threads, the numbers may be of slightly different moments.

    Attributes:
        pushed: events that were given to ``push``, whether the buffer accepted them or not.
        drained: events that were taken out.
        dropped: events that were dropped to make room (``overflow="drop_oldest"``).
        rejected: events that were refused. The exception has them.
        inside: events that are in the buffer.
        high_water: the largest number of events that were inside at once.
        capacity: how many events fit.
        closed: the buffer accepts no more events.
    """

    pushed: int
    drained: int
    dropped: int
    rejected: int
    inside: int
    high_water: int
    capacity: int
    closed: bool


class PageStatus(_Snapshot):
    """A snapshot of a host page, as one of its processes sees it. Other processes may change the page at the same time.

    Attributes:
        path: the file.
        id: 32 hexadecimal digits that identify the page.
        node: the node id of all its timestamps.
        found: how this process found the page: ``"created"`` (there was none, and it was created), ``"attached"`` (in use
            since the machine started: continues from the latest timestamp), ``"restarted"`` (the machine has restarted:
            continues from the durable bound), ``"damaged"`` (the memory held no valid state: continues from the bound)
            or ``"restored"`` (the machine has restarted, and another program has changed the file, for example a
            backup: continues from that time).
        damaged_record: which lease record was unreadable then, 0 or 1, or ``None``.
        last: the latest timestamp of all processes; one of 1970 if there is none yet.
        leased_until: the end of the lease, which is durable. All timestamps are below it.
        lease: the length of the lease that this process requests.
        sequence: the sequence number of the latest lease record.
        writer: the id of the process that renewed the lease last.
        renewals: how often this process has renewed the lease.
        failures: how often the operating system refused this process a renewal.
        errno: the error number of this process's latest renewal, or ``None``.
        discipline: what the clocks of the page follow: ``"synchronised"`` (the flock), ``"stale"`` (the flock's last
            line, without news for five rounds), ``"waiting"`` (the OS clock, until the publisher's flock has
            synchronised; or nothing, if the publisher refuses until then), ``"detached"`` (the publisher has left, was
            silent for a minute, or its records are damaged: the flock's last line until that is a minute old, then the
            OS clock), ``"none"`` (the OS clock: no member has published since the machine started) or ``"page"`` (the
            page's own time, because the OS clock has jumped ahead and is not believed yet, or contradicts the flock's
            last time).
        discipline_age: the age of the flock's line, or ``None`` if clocks follow no flock.
        discipline_writer: the id of the process that published last, or ``None``.
        discipline_damaged: how often this process found a published record with a wrong checksum. Such a record is
            ignored.
        error_bound: the error bound of the flock's time, or ``None`` if clocks follow no flock or no bound is known.
    """

    path: str
    id: str
    node: int
    found: str
    damaged_record: int | None
    last: Timestamp
    leased_until: Timestamp
    lease: timedelta
    sequence: int
    writer: int
    renewals: int
    failures: int
    errno: int | None
    discipline: str
    discipline_age: timedelta | None
    discipline_writer: int | None
    discipline_damaged: int
    error_bound: timedelta | None


export_from("flocktime", globals())
BufferStats.__module__ = "flocktime.events"
