"""``Flock``: this process as a member of a flock."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Iterable
from datetime import timedelta
from functools import partial
from typing import Any, Literal, Self

from flocktime._backend import Clock, FlockMember, SkewedSource, Timestamp, require_compiled_backend
from flocktime._common import Single
from flocktime._common.arguments import checked_str, header_text, integer, seconds
from flocktime._common.errors import FlockError, InvalidKey, file_path
from flocktime._common.lease_lead import wait_out_lead
from flocktime.flock._arguments import anchor_ns, flag, identity, listen_address, peer_names, text
from flocktime.flock._first_use import FirstUse
from flocktime.flock._keys import decoded_keys
from flocktime.flock._lifetime import RunningMember, stop_dropped_members
from flocktime.flock._listening import is_loopback
from flocktime.flock._metrics import read_metrics, series
from flocktime.flock._moving import order, wait_for_step
from flocktime.flock._problems import SILENT_ROUNDS
from flocktime.flock._reference import JointStep
from flocktime.flock._threads import ReadyWait, run_in_own_thread
from flocktime.flock.status import FlockState, FlockStatus, StateChange

Peers = Iterable[str] | Callable[[], Iterable[str]]
Keys = str | tuple[str, ...] | list[str]

_NO_SOCKET = "peers cannot be given without listen: there is no socket to send requests from"


class Flock(Single):
    """A member of a flock, which is a group of processes that synchronise their clocks without a time server.

    ``flock.clock`` is a ``Clock`` that follows the flock's time. Once per round (a second by default), a background thread asks
    some of its peers (normally four) for their time and corrects the clock. The thread does not need the GIL, and its traffic
    does not grow with the flock. All methods are thread-safe. Call ``close`` when you are done, or use ``with`` or
    ``async with``. Until then, the member runs as long as you use the ``Flock`` or its clock. If only the clock is left, a new
    ``Flock`` that needs the same port or host page stops the member.

    Until the first synchronisation, timestamps follow the OS clock. After that they follow the flock, and the drift limit (the
    maximum offset of a received timestamp) soon drops to ``min_drift``. The whole flock follows its *reference*: UTC as reported
    by its anchors (reference clocks), or else the OS clocks of most hosts. Problems, such as unreachable peers and wrong clocks,
    are logged as warnings to the logger ``flocktime``.

    If you limit the address space with ``ulimit -v``, set ``MALLOC_ARENA_MAX=2``, because glibc reserves 66 MB for each
    of up to 32 concurrent DNS lookups. In rare cases, a child that is forked during a lookup hangs in its own first
    lookup. If your program forks often, list IP addresses in ``peers``.

    Args:
        listen: the UDP address, as ``"host:port"`` with IPv6 in brackets. Port 0 picks a free port. With ``None``, no socket is
            opened, and the member synchronises through message headers (see ``header``).
        peers: the ``"host:port"`` addresses of other members, or a callable that returns them. Requires ``listen``. At most
            4,096 entries are allowed, of which 256 may be host names. A host name may resolve to many addresses. A callable is
            called immediately, and then periodically in its own thread. Two members are in contact if either lists the other. To
            outvote a wrong clock, each member must be in contact with members on two other hosts. To tolerate a member that lies,
            each member must be in contact with three other members.
        key: the cluster key from ``flocktime key new``, or a list of keys. The first key signs packets, and all keys are
            accepted. A string may contain several keys, separated by commas or whitespace, and comment lines that begin
            with ``#``. A member that steers needs a key, unless it listens on loopback or has no socket. ``False`` opts out:
            anyone who can reach the socket can then influence the clock.
        steer: pass ``False`` to measure and report without correcting the clock, on hosts that NTP or PTP synchronises.
        name: the member's name. Each name has one vote, so it must be unique in the flock and stable across restarts. The
            default is the host name and address. With port 0 or without a socket, that default changes at every start, and
            the previous name keeps its vote for up to 16 rounds.
        node: the node id, as for ``Clock``.
        max_drift: the drift limit before synchronisation, 0.001 to 86,400 seconds. Members that are further apart than this
            need a majority to synchronise.
        on_drift: what to do with a timestamp beyond the drift limit, as for ``Clock``.
        last: a timestamp that all new timestamps must exceed, as for ``Clock``.
        epoch: the epoch to start in, as for ``Clock``.
        until_ready: what ``now()`` does before the first synchronisation: follow the OS clock (``"os"``), or raise ``NotReady``
            (``"raise"``). With ``"os"``, the first use of ``clock`` may wait. The option has no effect with ``steer=False``, or
            in a forked child without ``page``.
        anchor: whether this host's OS clock is trusted as UTC. With ``None``, the clock is trusted while a time service reports
            its error bound. With ``False``, it is never trusted. With ``True``, it is always trusted, with an error bound of
            1 ms. A number is like ``True``, but sets the error bound in seconds (at most 0.99), so 0 does not mean ``False``.
        source: a ``SkewedSource`` that replaces the OS clock, for tests and demonstrations.
        page: the path of a host page (see ``Clock.open``). The member publishes the flock's time to all processes that share
            the page, and ``flock.clock`` is the shared clock. Only one member can publish to a page. If the previous publisher
            was killed, the constructor waits five rounds. Cannot be combined with ``steer=False``.
        fanout: the number of peers to ask per round, 0 to 256.
        round: the seconds between rounds, 0.001 to 3,600. All members must use the same value. The shortest useful round is
            0.002, because a shorter round discards most of its requests unsent.
        resolve_every: the seconds between DNS lookups or calls of ``peers``, 0.01 to 86,400. The member retries sooner while too
            few peers are listed or answer, so cache the result of ``peers`` if your service registry has a rate limit.
        min_drift: the drift limit after synchronisation, 0.005 to 86,400 seconds. The limit rises, up to ``max_drift``, if this
            member's error bound exceeds a tenth of ``min_drift``, or while the flock slews forward to its reference. The default
            is large enough for senders outside the flock that use ordinary NTP. The limit normally exceeds ``max_drift`` only
            around the time of a joint step (see ``JointStep``).
        auto_step: whether this member agrees to an automatic step when the flock is far behind its reference, or up to 60 s
            ahead of it. If you pass ``False`` to all members, the flock only slews until you call ``move_to_reference``.

    Raises:
        CompiledBackendRequired: the pure-Python backend is in use.
        InvalidKey: a key is invalid, or the member needs a key.
        FlockError: the socket cannot be bound to ``listen``.
        PageError: the host page cannot be opened, or another member already publishes to it.
        ValueError: another argument has an invalid value, or the first call of ``peers`` failed.
        TypeError: an argument has the wrong type.

    >>> with Flock("127.0.0.1:0", name="billing") as flock:  # in a service, also pass peers=["flock.internal:7700"]
    ...     timestamp = flock.clock.now()
    ...     flock.status().state
    'alone'
    """

    _logs_problems = True
    _stops_dropped_members = True

    def __init__(
        self,
        listen: str | None = None,
        peers: Peers = (),
        *,
        key: Keys | Literal[False] | None = None,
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
        round: float | timedelta = 1.0,
        resolve_every: float | timedelta = 30.0,
        min_drift: float | timedelta = 0.1,
        auto_step: bool = True,
    ) -> None:
        require_compiled_backend("Flock")
        if until_ready not in ("os", "raise"):
            raise ValueError(f"until_ready must be 'os' or 'raise', got {until_ready!r}")
        if source is not None and not isinstance(source, SkewedSource):
            raise TypeError(f"source must be None or a SkewedSource, not {type(source).__name__}")
        address = None if listen is None else listen_address(listen)
        known_name, origin = identity(name, listen)
        self._steer = flag("steer", steer)
        max_drift_us = int(seconds("max_drift", max_drift, 0.001, 86_400) * 1e6 + 0.5)
        resolve_s = seconds("resolve_every", resolve_every, 0.01, 86_400)
        names = [] if callable(peers) else peer_names(peers)
        if listen is None and (callable(peers) or names):
            raise ValueError(_NO_SOCKET)
        member: dict[str, Any] = {
            "keys": [] if key is None or key is False else decoded_keys(key),
            "anchor": anchor_ns(anchor),
            "auto_step": flag("auto_step", auto_step),
            "min_drift_us": int(seconds("min_drift", min_drift, 0.005, 86_400) * 1e6 + 0.5),
            "fanout": integer("fanout", fanout, 0, 256),
            "round_s": seconds("round", round, 0.001, 3600),
        }
        clock: dict[str, Any] = {"name": name, "max_drift": max_drift, "on_drift": on_drift}
        if page is not None:
            page = file_path("page", page)
            _check_page_options(steer=self._steer, node=node, last=last, epoch=epoch)
        if key is None and self._steer and address is not None and not is_loopback(address):
            raise InvalidKey(
                f"a member that listens on {address} needs a key, or any host could move its clock. Create one with "
                "`flocktime key new`, and pass it to all members as key. To run without a key, pass key=False"
            )
        # The page is opened after all checks, so that a wrong argument leaves no file behind.
        shared = None if page is None else self._open_page(page, source=source, **clock)
        if self._stops_dropped_members:
            stop_dropped_members(address, page)
        self._member = FlockMember(
            listen=address,
            origin=origin,
            steer=self._steer,
            max_drift_us=max_drift_us,
            refuse=until_ready == "raise",
            resolve_s=resolve_s,
            source=source,
            page=shared,
            **member,
        )
        self._name = known_name or f"{socket.gethostname()}/{self._member.address}"
        try:
            self._clock = shared or Clock(node=node, source=self._member.source, last=last, epoch=epoch, **clock)
            self._member.attach(self._clock)
            self._running = RunningMember(self, self._member, self._clock, self._name, max_drift_us)
            # No peer can answer during the wait if the member has no socket, or if its time stands still.
            can_measure = address is not None and not self._clock._is_moved_by_hand()
            self._first_use = FirstUse(self._clock, may_wait=self._steer and until_ready == "os" and can_measure)
            if callable(peers):
                self._running.look_up_peers(partial(self._first_use.find_peers, peers), resolve_s)
                self._first_use.expect_peers()
            else:
                self._member.set_peers(names)
                self._first_use.note_peers(names)
        except BaseException:
            self._member.stop()
            raise
        if self._logs_problems:
            self._running.log_problems(self._clock, SILENT_ROUNDS * member["round_s"])
        self._waits_out_lead = page is not None and source is None

    def _open_page(self, page: str | os.PathLike[str], /, **options: Any) -> Clock:
        return Clock._open_at_once(page, **options)  # The first use of ``clock`` waits instead.

    @property
    def clock(self) -> Clock:
        """The clock that follows this flock. It is always the same object, and is thread-safe.

        If the member has not synchronised yet, the first use of this property waits for the peers' offsets, until at most 0.5 s
        after they were listed. If at least two peers, and most of those that answered, are behind this host's OS clock by more
        than ``max_drift``, it waits up to 10 s for the synchronisation. Otherwise one timestamp would keep the clock in the
        future. In a coroutine, await ``wait_ready`` first. With ``until_ready="raise"`` or ``steer=False``, there is no wait.

        If the list of peers gains an address before the clock has issued a timestamp, the next use of this property waits again.
        Peers that are added to an earlier list, or that replace it, have 2.5 s to answer.

        After ``close``, the clock keeps running at the last known rate. In a forked child, the clock's first use logs a warning.
        The clock then follows the OS clock. If the OS clock is beyond the drift limit, the clock first keeps running at the last
        known rate, until the two agree.

        With ``page``, the clock follows whatever is published on the host page. After ``close``, such a clock continues from the
        flock's time. A minute later, it returns to the OS clock, provided that the two clocks agree. After a container's
        restart, the first use of this property also waits as ``Clock.open`` does.
        """
        self._wait_at_first_use()
        return self._clock

    def _wait_at_first_use(self) -> None:
        """Call this before anything that issues a timestamp. All threads that arrive during the wait also wait."""
        if self._first_use.must_wait:
            self._first_use.wait(self.status)
        if self._waits_out_lead:
            wait_out_lead(self._clock)
            self._waits_out_lead = False

    @property
    def name(self) -> str:
        """The member's name."""
        return self._name

    @property
    def address(self) -> str | None:
        """The socket's address, with the port that was actually bound, or ``None`` if there is no socket."""
        return self._member.address

    @property
    def state(self) -> FlockState:
        """The member's current state. ``FlockStatus`` lists the possible values."""
        return self.status().state

    def ready(self, timeout: float | timedelta | None = None) -> None:
        """Block until this member is synchronised.

        Args:
            timeout: the longest time to wait, in seconds or as a ``timedelta``. ``None`` waits indefinitely.

        Raises:
            NotReady: the timeout expired, or this member can never synchronise because it has ``steer=False``, is closed, or was
                inherited through a fork. The message describes the member's state.
        """
        ReadyWait(self._member, self.status, steers=self._steer, timeout=timeout).wait()

    async def wait_ready(self, timeout: float | timedelta | None = None) -> None:
        """Wait like ``ready``, but without blocking the event loop. The wait can be cancelled."""
        await ReadyWait(self._member, self.status, steers=self._steer, timeout=timeout).wait_async()

    def status(self) -> FlockStatus:
        """Return a snapshot of the status of this member and its peers. The call takes a few microseconds."""
        return self._running.status(self._clock)

    def metrics(self) -> dict[str, float]:
        """Return the metrics of this member and its clock, for any metrics system.

        The keys are series names in Prometheus notation. Metrics whose value is unknown are omitted. For Prometheus itself, use
        ``flocktime.integrations.prometheus``.

        >>> with Flock("127.0.0.1:0", name="billing") as flock:
        ...     flock.metrics()['flocktime_state{state="alone"}']
        1.0
        """
        found = read_metrics(self._clock, self.status())
        return {series(metric, label): value for metric, values in found for label, value in values.items()}

    def on_state(self, callback: Callable[[StateChange], object]) -> Callable[[StateChange], object]:
        """Register a callback for changes of this member's state, or of the set of peers with a wrong clock.

        The callback is first called with the current state. Each callback runs in its own thread, so a slow callback does not
        delay the others. Its exceptions are passed to ``threading.excepthook``. A flock with a callback, or with a callable for
        ``peers``, keeps running until you close it, even if you drop all references to it.

        Args:
            callback: an ordinary function that takes a ``StateChange``. A coroutine function is never awaited.

        Returns:
            The callback, so that you can use this method as a decorator.

        Raises:
            FlockError: the flock was inherited through a fork.
            TypeError: ``callback`` is not callable.
        """
        if not callable(callback):
            raise TypeError(f"callback must be callable, not {type(callback).__name__}")
        self._running.add_callback(callback)
        return callback

    def set_peers(self, peers: Iterable[str]) -> None:
        """Replace the list of peers. If the call raises, the old list stays in effect.

        Args:
            peers: the ``"host:port"`` addresses of other members. The member ignores its own address.

        Raises:
            ValueError: an address is invalid, there are too many addresses, or this member has no socket.
            TypeError: ``peers`` is not an iterable of strings.
            FlockError: the flock gets its peers from a callable, is closed, has failed, or was inherited through a fork.
        """
        if self._running.lookup is not None:
            raise FlockError("set_peers cannot be used when peers is a callable: its next result would replace these")
        names = peer_names(peers)
        if names and self.address is None:
            raise ValueError(_NO_SOCKET)
        self._member.set_peers(names)
        self._first_use.note_peers(names)

    def rotate(self, key: Keys) -> None:
        """Replace the cluster keys. If the call raises, the old keys stay in effect.

        To rotate a key without downtime, pass ``(old, new)`` on every member, then ``(new, old)``, and finally only ``new``.

        Args:
            key: a key or a list of keys. The first key signs packets, and all keys are accepted.

        Raises:
            InvalidKey: a key is invalid, or no key was given. Authentication cannot be turned off.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
            TypeError: ``key`` is not a string, list or tuple.
        """
        self._member.rotate(decoded_keys(key))

    def header(self, to: str) -> str:
        """Create the header for a message to another member. That member passes the header to ``receive``.

        Args:
            to: a name for the receiver, 1 to 255 bytes of UTF-8. Always use the same name for the same process.

        Returns:
            A flock packet with a new timestamp, as 224 ASCII characters, or 246 while this member announces a joint step.

        Raises:
            HeaderError: ``to`` is empty or too long.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
            TypeError: ``to`` is not a string.
        """
        if not (isinstance(to, str) and to.isascii()):
            text("to", checked_str("to", to))
        self._wait_at_first_use()
        return self._member.header(to)

    def receive(self, header: str | bytes) -> Timestamp:
        """Verify the header of an incoming message, and merge its timestamp into the clock.

        Call this as soon as the message arrives, because any time before the call is measured as network latency.

        If a replay cannot be ruled out, the timestamp is merged, but the header is not used to measure the sender's clock. This
        applies to a sender's first header, to a header that 128 later headers or packets have overtaken, and to a header that is
        replayed after 1,024 other headers.

        If several processes reply under one name, and their replies arrive out of order, a repeated reply can pass as new.

        Args:
            header: the result of the sender's ``header`` or ``reply``.

        Returns:
            The timestamp of the receive event.

        Raises:
            HeaderError: the header is invalid, or is a replay.
            TimestampRefused: the clock rejected the timestamp. The clock is unchanged.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
            TypeError: the header is neither ``str`` nor ``bytes``.

        >>> with Flock(name="shop") as shop, Flock(name="bank") as bank:
        ...     request = shop.header(to="bank")
        ...     receipt = bank.receive(request)
        ...     shop.receive(bank.reply(request)) > receipt
        True
        """
        remote, trusted = self.accept_header(header)
        return self.clock.update(remote, trusted=trusted)

    def accept_header(self, header: str | bytes) -> tuple[Timestamp, bool]:
        """Verify the header of an incoming message like ``receive``, but do not merge its timestamp.

        Returns:
            ``(timestamp, trusted)``: the sender's timestamp, and whether the header is signed and has passed the replay checks.
            To merge the timestamp later, call ``flock.clock.update(timestamp, trusted=trusted)``.

        Raises:
            HeaderError: the header is invalid, or is a replay.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
            TypeError: the header is neither ``str`` nor ``bytes``.
        """
        return self._member.accept_header(_ascii(header))

    def reply(self, header: str | bytes) -> str:
        """Create the header for a response. Call this just before you send the response.

        Args:
            header: the request's header, which ``receive`` or ``accept_header`` has accepted.

        Raises:
            HeaderError: the request's header was not accepted, or is too old. Reply to each request only once. Also raised if
                too many unknown senders send requests at once.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
        """
        self._wait_at_first_use()
        return self._member.reply(_ascii(header))

    def transit(self, header: str | bytes) -> tuple[float, float] | None:
        """Return the one-way latency of a message, corrected for the clock skew between sender and receiver.

        The error bound is at least half the shortest round-trip time to the sender, because a network path that is always slower
        in one direction cannot be told apart from clock skew. The bound also relies on the measured rate of the sender's clock.
        So it can be too small if one of the two members is paused in its first seconds, while that rate is still rough.

        Args:
            header: the message's header, which ``receive`` or ``accept_header`` has accepted.

        Returns:
            ``(latency, error_bound)`` in microseconds, measured from the creation of the header until it was accepted here.
            ``None`` if the sender's clock has not been measured yet.

        Raises:
            HeaderError: the header was not accepted, or more than a thousand other headers have arrived since.
            FlockError: the flock is closed, has failed, or was inherited through a fork.
        """
        return self._member.transit(_ascii(header))

    def advance_epoch(self, reason: str, *, force: bool = False) -> Timestamp:
        """Start a new epoch at the flock's time, to recover after clocks have accepted timestamps from the future.

        Call this once, on one member. Ordinary messages spread the epoch to all others. See
        ``docs/operations/runbook-wrong-clock.md``.

        Args:
            reason: an explanation, which appears in the log and in ``clock.stats()``.
            force: start the epoch even if no quorum confirms this clock's time.

        Returns:
            The first timestamp of the new epoch.

        Raises:
            EpochError: no quorum confirms this clock's time, or the clock is already in the last epoch.
        """
        return self.clock.advance_epoch(reason, force=force or _is_confirmed(self.status()))

    def move_to_reference(self, *, dry_run: bool = False) -> JointStep | None:
        """Step the whole flock to its reference (UTC, or else most OS clocks), without downtime.

        All members step at the same instant, 30 rounds from now, and the call blocks until then. A step back also starts a new
        epoch, so that timestamps keep increasing. Check first that the reference is right, and then call this on one member.
        ``status().reference_us`` is the distance to the reference. See ``docs/operations/runbook-wrong-clock.md``.

        If the flock has already announced an automatic step, it may make that step instead, which starts no epoch. The call
        then returns the automatic step, unless this member has ``steer=False``.

        Args:
            dry_run: return the step without making it.

        Returns:
            The step, or ``None`` if the flock is within 256 ms of its reference. The flock corrects such a distance by slewing,
            which takes about twenty minutes for 256 ms.

        Raises:
            FlockError: this member is not synchronised, the OS clocks disagree, more than a third of the listed members are
                silent, or too few members agreed to the step. A dry run does not detect the last case. Also raised for a step
                back in the last epoch, and if the flock is closed, has failed, or was inherited through a fork.

        >>> with Flock(name="billing") as flock:
        ...     flock.move_to_reference(dry_run=True)
        Traceback (most recent call last):
        flocktime.FlockError: the flock cannot be moved: this member is alone, with 0 voters. Wait until it is synchronised
        """
        step = order(self._member, self.status(), dry_run=dry_run)
        if step is not None and not dry_run:
            return wait_for_step(self._member, self.status, step)
        return step

    def close(self) -> None:
        """Leave the flock. The clock keeps running at the last known rate. This method is idempotent.

        If callbacks or a ``peers`` callable are still running, the call waits up to half a second for each.
        """
        self._running.close()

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


def _check_page_options(*, steer: bool, node: object, last: object, epoch: int) -> None:
    if not steer:
        raise ValueError(
            "steer=False cannot be given with a page: its clocks would wait for a member that never steers"
        )
    for option, value in (("node", node), ("last", last), ("epoch", epoch or None)):
        if value is not None:
            raise ValueError(f"{option} cannot be given with a page, which has its own")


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
