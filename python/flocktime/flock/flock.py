"""``Flock``: this process as a member of a flock."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any, Literal, Self

from flocktime._backend import Clock, FlockMember, SkewedSource, Timestamp, require_compiled_backend
from flocktime._common import Single
from flocktime._common.arguments import checked_str, header_text, integer, seconds
from flocktime._common.errors import FlockError, file_path
from flocktime.flock._moving import order, wait_for_step
from flocktime.flock._reference import JointStep
from flocktime.flock.arguments import anchor_ns, check_no_url, identity, peer_names, text, with_known_names
from flocktime.flock.keys import decoded_keys
from flocktime.flock.metrics import read_metrics, series
from flocktime.flock.problems import SILENT_ROUNDS, ProblemLog
from flocktime.flock.status import FlockState, FlockStatus, StateChange, read_status
from flocktime.flock.threads import PeerLookup, ReadyWait, StateCallbacks, run_in_own_thread

__all__ = ["Flock"]

Peers = Iterable[str] | Callable[[], Iterable[str]]
Keys = str | tuple[str, ...] | list[str]

_NO_SOCKET = "peers cannot be given without listen: there is no socket to send requests from"


class Flock(Single):
    """This process as a member of a flock: a group of processes that synchronise their clocks.

    ``flock.clock`` is a ``Clock`` that follows the flock. A background thread, which needs no interpreter lock, asks
    four random peers for their time once a second and steers the clock. The traffic of a member does not grow with the
    flock. Any thread may call any method. Close the flock at the end, or use it as a context manager (``with`` or
    ``async with``).

    Problems, such as peers that do not answer or whose clocks are wrong, are logged to the logger ``flocktime``.

    Until the first synchronisation, timestamps follow the OS clock. Afterwards they follow the flock, and the drift
    limit for received timestamps falls to ``min_drift``. The flock as a whole follows its reference: UTC according to the
    anchors, or else the OS clocks of most hosts.

    Args:
        listen: UDP address ``"host:port"``, IPv6 in brackets; port 0: any free port. ``None``: no socket; see
            ``header``.
        peers: addresses of other members, ``"host:port"``: at most 4,096, of which 256 may be host names. A name may
            have many addresses and is resolved every ``resolve_every`` seconds. Or a callable that returns such a list;
            it is called at once, and then every ``resolve_every`` seconds in its own thread. Needs ``listen``. Each member
            must hear three others to outvote a wrong clock: those in its list, and those that have it in theirs.
        key: the cluster key from ``flocktime key new``, or several keys: the first signs, all verify. Without a key,
            every process that can reach the socket can influence the clock; use that on a trusted network only.
        steer: ``False``: measure and report, but never steer; for hosts that another service synchronises.
        name: the member's name, which has one vote. It must be unique in the flock and the same after a restart.
            ``None``: host name and address; with port 0 or without a socket that is a new name after each start.
        node, on_drift, last, epoch: as for ``Clock``.
        max_drift: as for ``Clock``, 0.001 to 86,400 seconds. Members farther apart than this do not synchronise without
            a quorum.
        min_drift: the drift limit after synchronisation, 0.005 to 86,400 seconds. The limit is larger if ten times this member's
            error bound is, or if the flock is late; but never above ``max_drift``. The default accepts hosts outside the flock
            that have ordinary NTP.
        auto_step: whether this member supports a step forward when the flock is far behind its reference. ``False``: give that
            to all members, and the flock only slews until you call ``move_to_reference``.
        until_ready: before the first synchronisation timestamps follow the OS clock (``"os"``), or ``now()`` raises
            ``NotReady`` (``"raise"``).
        anchor: whether this host's OS clock counts as UTC. ``None``: while a time service states its error;
            ``False``: never; ``True``: always, with an error bound of 1 ms; a number: the same with this
            bound, at most 1 second.
        source: a ``SkewedSource`` instead of the OS clock, for tests and demonstrations.
        page: the file of a host page. ``flock.clock`` is then the clock that all processes of the host share (see
            ``Clock.open``), and this member publishes the flock's time to them. Only one member per page may. After a
            member that was killed, the next one waits for five rounds. Not with ``steer=False``.
        fanout: peers asked per round, 0 to 256.
        round: seconds between rounds, 0.001 to 3,600; the same for all members.
        resolve_every: seconds between updates of ``peers``, 0.01 to 86,400. They come sooner while there are too few peers.

    Raises:
        CompiledBackendRequired: the pure-Python backend has no flocks.
        InvalidKey: a key is invalid.
        FlockError: the address cannot be used.
        PageError: the page cannot be used, or another member publishes there.
        ValueError, TypeError: another argument has an invalid value or type, or the first call of ``peers`` fails.

    >>> with Flock("127.0.0.1:0", name="billing") as flock:  # in a service also peers=["flock.internal:7700"]
    ...     timestamp = flock.clock.now()
    ...     flock.status().state
    'alone'
    """

    @with_known_names
    def __init__(
        self,
        listen: str | None = None,
        peers: Peers = (),
        *,
        key: Keys | None = None,
        steer: bool = True,
        name: str | None = None,
        node: int | bytes | None = None,
        max_drift: float | timedelta = 0.5,
        on_drift: Literal["reject", "adopt", "ignore", "clamp"] = "reject",
        last: Timestamp | None = None,
        epoch: int = 0,
        until_ready: Literal["os", "raise"] = "os",
        anchor: bool | float | timedelta | None = None,
        source: SkewedSource | None = None,
        page: str | os.PathLike[str] | None = None,
        fanout: int = 4,
        round: float = 1.0,
        resolve_every: float = 30.0,
        min_drift: float | timedelta = 0.1,
        auto_step: bool = True,
    ) -> None:
        require_compiled_backend("Flock")
        if until_ready not in ("os", "raise"):
            raise ValueError(f"until_ready must be 'os' or 'raise', got {until_ready!r}")
        if source is not None and not isinstance(source, SkewedSource):
            raise TypeError(f"source must be None or a SkewedSource, not {type(source).__name__}")
        check_no_url("listen", text("listen", listen))
        known_name, origin = identity(name, listen)
        self._steer = bool(steer)
        self._max_drift_us = int(seconds("max_drift", max_drift, 0.001, 86_400) * 1e6 + 0.5)
        resolve_s = seconds("resolve_every", resolve_every, 0.01, 86_400)
        names = [] if callable(peers) else peer_names(peers)
        if listen is None and (callable(peers) or names):
            raise ValueError(_NO_SOCKET)
        member: dict[str, Any] = {
            "keys": [] if key is None else decoded_keys(key),
            "anchor": anchor_ns(anchor),
            "auto_step": bool(auto_step),
            "min_drift_us": int(seconds("min_drift", min_drift, 0.005, 86_400) * 1e6 + 0.5),
            "fanout": integer("fanout", fanout, 0, 256),
            "round_s": seconds("round", round, 0.001, 3600),
        }
        clock: dict[str, Any] = {"name": name, "max_drift": max_drift, "on_drift": on_drift}
        shared = None
        if page is not None:  # after all checks, so that a wrong argument leaves no file behind
            page = file_path("page", page)
            if not steer:
                raise ValueError(
                    "steer=False cannot be given with a page: its clocks would wait for a member that never steers"
                )
            for option, value in (("node", node), ("last", last), ("epoch", epoch or None)):
                if value is not None:
                    raise ValueError(f"{option} cannot be given with a page, which has its own")
            shared = Clock.open(page, source=source, **clock)
        self._member = FlockMember(
            listen=listen,
            origin=origin,
            steer=self._steer,
            max_drift_us=self._max_drift_us,
            refuse=until_ready == "raise",
            resolve_s=resolve_s,
            source=source,
            page=shared,
            **member,
        )
        self._name = known_name or f"{socket.gethostname()}/{self._member.address}"
        self._callbacks = StateCallbacks(self._member)
        self._lookup: PeerLookup | None = None
        try:
            self._clock = shared or Clock(node=node, source=self._member.source, last=last, epoch=epoch, **clock)
            self._member.attach(self._clock)
            if callable(peers):
                self._lookup = PeerLookup(self._member, peers, resolve_s)
            else:
                self._member.set_peers(names)
        except BaseException:
            self._member.stop()
            raise
        self._problems = ProblemLog(self.status, SILENT_ROUNDS * member["round_s"])

    @property
    def clock(self) -> Clock:
        """The clock that follows this flock: always the same object, usable from any thread.

        After ``close`` it runs on at the latest rate. In a forked child it follows the OS clock. A clock on a host page
        follows what is published there. After ``close`` it continues the flock's time, and returns to the OS clock
        after a minute if both agree.
        """
        return self._clock

    @property
    def name(self) -> str:
        """The member's name."""
        return self._name

    @property
    def address(self) -> str | None:
        """The address of the socket, with the port that was bound; ``None`` without a socket."""
        return self._member.address

    @property
    def state(self) -> FlockState:
        """The current state; see ``FlockStatus.state``."""
        return self.status().state

    def ready(self, timeout: float | timedelta | None = None) -> None:
        """Wait until this member is synchronised.

        Args:
            timeout: seconds; ``None``: no limit.

        Raises:
            NotReady: the timeout passed, or this member will never be synchronised: it only monitors, is closed, or is
                the copy in a forked child. The message explains its state.
        """
        ReadyWait(self._member, self.status, steers=self._steer, timeout=timeout).wait()

    async def wait_ready(self, timeout: float | timedelta | None = None) -> None:
        """``ready`` for coroutines: the event loop goes on, and the wait can be cancelled."""
        await ReadyWait(self._member, self.status, steers=self._steer, timeout=timeout).wait_async()

    def status(self) -> FlockStatus:
        """The current status of this member and its peers. Takes some microseconds."""
        error = None if self._lookup is None else self._lookup.error
        return read_status(self._member, self._name, self._clock, float(self._max_drift_us), error)

    def metrics(self) -> dict[str, float]:
        """The metrics of this member and its clock, by name and label, for any metrics system.

        Unknown values are left out. ``flocktime.integrations.prometheus`` has the same for Prometheus.

        >>> with Flock("127.0.0.1:0", name="billing") as flock:
        ...     flock.metrics()['flocktime_state{state="alone"}']
        1.0
        """
        found = read_metrics(self._clock, self.status())
        return {series(metric, label): value for metric, values in found for label, value in values.items()}

    def on_state(self, callback: Callable[[StateChange], object]) -> Callable[[StateChange], object]:
        """Call ``callback`` with the current state, and then with each change.

        A change concerns the state or the peers that are considered wrong. Each callback has its own thread: a slow one
        delays only its own calls. Exceptions go to ``threading.excepthook``. Returns the callback, so that this method
        can be a decorator.

        Raises:
            FlockError: this is the copy in a forked child.
            TypeError: ``callback`` is not callable.
        """
        if not callable(callback):
            raise TypeError(f"callback must be callable, not {type(callback).__name__}")
        self._callbacks.add(callback)
        return callback

    def set_peers(self, peers: Iterable[str]) -> None:
        """Replace the addresses of other members.

        Raises:
            ValueError, TypeError: an address is invalid, there are too many, or this member has no socket. Nothing has
                changed.
            FlockError: ``peers`` is a callable, which would replace these; or the flock is closed, has failed, or is
                the copy in a forked child.
        """
        if self._lookup is not None:
            raise FlockError("set_peers cannot be used when peers is a callable: its next result would replace these")
        names = peer_names(peers)
        if names and self.address is None:
            raise ValueError(_NO_SOCKET)
        self._member.set_peers(names)

    def rotate(self, key: Keys) -> None:
        """Replace the keys: the first signs, all verify.

        To rotate without interruption, give every member (old, new), then every member (new, old), then every member
        the new key.

        Raises:
            InvalidKey: a key is invalid, or there is none: authentication cannot be turned off. Nothing has changed.
            FlockError: as ``header``.
            TypeError: neither text nor a list.
        """
        self._member.rotate(decoded_keys(key))

    def header(self, to: str) -> str:
        """A header for a message to another member: a packet with a new timestamp, as ASCII text.

        The text has 224 characters, or 246 while this member announces a joint step.

        Args:
            to: a name for the receiver, 1 to 255 bytes of UTF-8; always the same name for the same process.

        Raises:
            HeaderError: the name is empty or too long.
            FlockError: the flock is closed, has failed, or is the copy in a forked child.
            TypeError: the name is not text.
        """
        if not (isinstance(to, str) and to.isascii()):
            text("to", checked_str("to", to))
        return self._member.header(to)

    def receive(self, header: str | bytes) -> Timestamp:
        """Accept the header of a message, merge its timestamp into the clock, and return the timestamp of the receipt.

        Call it as soon as the message arrives: time that passes before counts as network delay.

        Raises:
            HeaderError: the header is invalid, or was received before.
            TimestampRefused: the clock refuses the timestamp and is unchanged.
            FlockError: as ``header``.
            TypeError: the header is neither ``str`` nor ``bytes``.
        """
        remote, trusted = self.accept_header(header)
        return self._clock.update(remote, trusted=trusted)

    def accept_header(self, header: str | bytes) -> tuple[Timestamp, bool]:
        """Accept the header of a message without merging its timestamp.

        Returns:
            The timestamp of the sender, and whether the header was signed with the cluster key. To merge it, call
            ``flock.clock.update(timestamp, trusted=trusted)``.

        Raises:
            HeaderError, FlockError, TypeError: as ``receive``.
        """
        return self._member.accept_header(_ascii(header))

    def reply(self, header: str | bytes) -> str:
        """The header for the reply to a message whose header was accepted. Call it as late as possible.

        Raises:
            HeaderError: the header was not accepted, or too long ago, or has been replied to; or too many unknown
                senders write at once.
            FlockError: as ``header``.
        """
        return self._member.reply(_ascii(header))

    def transit(self, header: str | bytes) -> tuple[float, float] | None:
        """How long a message was on its way, for a message whose header was accepted.

        Returns:
            The time from the creation of the header until it was accepted here, and the largest error of that, in
            microseconds. ``None``: the clock of the sender has not been measured yet. The error is at least half the
            shortest round-trip delay to the sender. A path that is always slower in one direction looks like a
            difference of the clocks, and is a part of the error.

        Raises:
            HeaderError: the header was not accepted, or more than a thousand others came after it.
            FlockError: as ``header``.
        """
        return self._member.transit(_ascii(header))

    def advance_epoch(self, reason: str, *, force: bool = False) -> Timestamp:
        """Begin a new epoch at the flock's time, after clocks have accepted timestamps from the future.

        Call it once, on one member: messages carry the epoch to all others. See ``docs/runbook-wrong-clock.md``.

        Args:
            reason: why, for the log and ``clock.stats()``.
            force: begin the epoch even if no quorum confirms this clock's time.

        Raises:
            EpochError: no quorum confirms this clock's time, or this is the last epoch.
        """
        return self._clock.advance_epoch(reason, force=force or _is_confirmed(self.status()))

    def move_to_reference(self, *, dry_run: bool = False) -> JointStep | None:
        """Move the time of the whole flock to its reference, without an outage: to UTC, or else to most OS clocks.

        All members step at the same instant, 30 rounds from now, and the call waits for that. A step back also begins a new
        epoch, so that timestamps keep ascending. Call it on one member, after you have checked that the reference is right:
        ``status().reference_us`` is the distance. See ``docs/runbook-wrong-clock.md``.

        Args:
            dry_run: only return the step, and change nothing.

        Returns:
            The step. ``None`` if the flock is within 256 ms of its reference, and gets there by itself within ten minutes.

        Raises:
            FlockError: this member is not synchronised, the OS clocks disagree, members of an earlier version take part, or too
                few members have agreed to the step. Also as ``header``.

        >>> with Flock(name="billing") as flock:
        ...     flock.move_to_reference(dry_run=True)
        Traceback (most recent call last):
        flocktime.FlockError: the flock cannot be moved: this member is alone, with 0 voters. Wait until it is synchronised
        """
        step = order(self._member, self.status(), dry_run=dry_run)
        if step is not None and not dry_run:
            wait_for_step(self._member, self.status, step)
        return step

    def close(self) -> None:
        """Leave the flock. The clock runs on at the latest rate. Closing twice is harmless.

        Waits at most half a second each for callbacks and for a callable ``peers`` that are still running.
        """
        if not self._member.detached:
            self._problems.stop()
            if self._lookup is not None:
                self._lookup.stop()
        self._member.stop()
        self._callbacks.stop()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await run_in_own_thread(self.close)

    def __repr__(self) -> str:
        return f"<flocktime.Flock name={self._name!r} listen={self.address!r} state={self.state!r}>"

    def __reduce__(self) -> Any:
        raise TypeError("cannot pickle 'flocktime.Flock' object: create a Flock in the other process")


def _is_confirmed(status: FlockStatus) -> bool:
    """Whether a quorum confirms the time that this member's clock shows, so that an epoch may begin there."""
    if status.state == "monitoring":
        is_close = abs(status.offset_us or 0.0) <= status.max_drift_us
        return status.quorum and is_close and not status.suspects_itself
    # In other states, timestamps follow the OS clock.
    return status.quorum and status.state in ("synchronised", "degraded")


def _ascii(header: str | bytes) -> str:
    """The header, or an empty one if it is not ASCII: the member then counts and refuses it as malformed."""
    text = header if isinstance(header, str) else header_text(header)
    return text if text.isascii() else ""
