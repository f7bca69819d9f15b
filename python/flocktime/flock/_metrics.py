"""The metrics of clocks, host pages and flock members: names, help texts, and how each is read.

``Flock.metrics``, the status page of a node and the collector for Prometheus all use this list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple, get_args

from flocktime._backend import Clock
from flocktime._common.errors import ClockError, NotReady, TimestampRefused
from flocktime.flock._split import find_split
from flocktime.flock.status import FlockState, FlockStatus, Verdict

#: The counters of a clock that tell why it refused a timestamp.
_REFUSALS: Final = [error._counter for error in TimestampRefused.__subclasses__()]
#: What ``PageStatus.discipline`` can be.
_DISCIPLINES: Final = ("synchronised", "stale", "waiting", "detached", "none", "page")
#: The counters of a member that tell what became of a received packet. Each packet counts once.
_PACKETS: Final = (
    "accepted", "malformed", "version", "unauthenticated", "unknown_key", "forged", "replayed", "unproven", "own",
)  # fmt: skip


class Metric(NamedTuple):
    """A metric in base units. The name of a counter ends in ``_total``.

    Attributes:
        name: its name.
        help: what the metric and the values of its label mean.
        read: returns the value, or ``None`` while it is unknown; with a label, a value for each value of the label.
        label: the name of its label, or ``None``.
    """

    name: str
    help: str
    read: Callable[[Any], Any]
    label: str | None = None

    @property
    def is_counter(self) -> bool:
        """Whether the value never falls while the process runs."""
        return self.name.endswith("_total")


def _one_of(names: tuple[str, ...], current: str) -> dict[str, bool]:
    return {name: name == current for name in names}


def _ahead_s(clock: Clock) -> float | None:
    try:
        return clock.ahead_by.total_seconds()
    except NotReady:
        return 0.0  # it issues no timestamps yet
    except ClockError:
        return None  # its source fails; the other metrics must still be read


def _seconds(microseconds: float | None) -> float | None:
    return None if microseconds is None else microseconds / 1e6


def _os_offset_s(status: FlockStatus) -> float | None:
    """The status compares the OS clock with this member's clock, which can itself be far from the flock."""
    return None if status.os_offset_us is None else _seconds(status.os_offset_us - (status.offset_us or 0.0))


def _split_s(status: FlockStatus) -> float:
    split = find_split(status)
    return 0.0 if split is None else split.width_us / 1e6


_CLOCK: Final = (
    Metric(
        "flocktime_epoch",
        "Current epoch of the clock. It increases when a new epoch is started to recover from a wrong time.",
        lambda clock: clock.epoch,
    ),
    Metric(
        "flocktime_ahead_seconds",
        "How far the latest timestamp is ahead of the clock's physical time. More than 1 s means that the clock has issued or"
        " accepted timestamps from the future.",
        _ahead_s,
    ),
)
_CLOCK_STATS: Final = (
    Metric(
        "flocktime_refused_total",
        "Received timestamps that the clock rejected, by reason: drift (too far ahead), epoch (from an epoch that it may not "
        "join) or collision (with the clock's own node id). Messages that an integration rejects for their epoch may be "
        "counted only in flocktime_messages_total, with the outcome refused.",
        lambda stats: {name.removeprefix("refused_"): getattr(stats, name) for name in _REFUSALS},
        "reason",
    ),
    Metric(
        "flocktime_beyond_limit_total",
        "Received timestamps that exceeded the drift limit but were not rejected, by on_drift policy: adopt (merged), ignore "
        "(not merged) or clamp (merged up to the limit).",
        lambda stats: {"adopt": stats.adopted_beyond_limit, "ignore": stats.ignored, "clamp": stats.clamped},
        "policy",
    ),
    Metric(
        "flocktime_jumps_total",
        "Jumps of the clock's time source, usually the OS clock, relative to monotonic time, by direction: backward or "
        "forward. While the clock follows a flock, jumps of the OS clock are not counted. Each process counts separately, "
        "so a service with several workers can count one jump several times.",
        lambda stats: {"backward": stats.backward_jumps, "forward": stats.forward_jumps},
        "direction",
    ),
)
_PAGE: Final = (
    Metric(
        "flocktime_page_discipline",
        "Which time the host page follows. The value is 1 for the current discipline and 0 for the others: synchronised (the "
        "flock), stale (the flock, with no update for five rounds), waiting (the member has not synchronised yet), detached "
        "(the member is gone), none (the OS clock, as no member has published) or page (its own time, as it distrusts the OS "
        "clock).",
        lambda page: _one_of(_DISCIPLINES, page.discipline),
        "discipline",
    ),
    Metric(
        "flocktime_page_renewal_failures_total",
        "Failed attempts of this process to renew the host page's lease (its persisted upper bound), for example on a full "
        "disk.",
        lambda page: page.failures,
    ),
)
_FLOCK: Final = (
    Metric(
        "flocktime_state",
        "State of the flock member. The value is 1 for the current state and 0 for the others: alone, joining, undecided, "
        "synchronised, degraded, monitoring, detached, stopped or failed.",
        lambda status: _one_of(get_args(FlockState), status.state),
        "state",
    ),
    Metric(
        "flocktime_suspects_itself",
        "1 if this member's clock or this host's OS clock is far from the other clocks and probably wrong, otherwise 0.",
        lambda status: status.suspects_itself,
    ),
    Metric(
        "flocktime_split_seconds",
        "Distance between the earliest and the latest member if the flock is split, otherwise 0. In a split, members hear "
        "each other but are more than 0.1 s apart.",
        _split_s,
    ),
    Metric(
        "flocktime_offset_seconds",
        "The flock's time minus this member's time. Positive if this member is behind. Absent while no peer votes.",
        lambda status: _seconds(status.offset_us),
    ),
    Metric(
        "flocktime_offset_error_seconds",
        "Error bound of this member's offset from the flock. Absent while it is unknown.",
        lambda status: _seconds(status.error_us),
    ),
    Metric(
        "flocktime_os_offset_seconds",
        "This host's OS clock minus the flock's time. Positive if the OS clock is ahead. Absent while no peer votes. "
        "It can be wrong for one round after the member's clock jumps.",
        _os_offset_s,
    ),
    Metric(
        "flocktime_reference_offset_seconds",
        "Real time, according to the anchors or else most OS clocks, minus the flock's time. Positive if the whole flock is "
        "behind. Absent until the member has compared its clock with its peers.",
        lambda status: _seconds(status.reference_us),
    ),
    Metric(
        "flocktime_joint_steps_total",
        "Time steps that this member has made together with the whole flock to reach real time, automatically or on request.",
        lambda status: status.counters.get("joint_steps", 0),
    ),
    Metric(
        "flocktime_utc_offset_seconds",
        "UTC, according to the anchors (reference clocks), minus the flock's time. Absent if there are no anchors.",
        lambda status: None if status.utc is None else _seconds(status.utc.offset_us),
    ),
    Metric(
        "flocktime_utc_error_seconds",
        "Error bound of the flock's offset from UTC. Absent if there are no anchors.",
        lambda status: None if status.utc is None else _seconds(status.utc.error_us),
    ),
    Metric(
        "flocktime_rate_ratio",
        "Frequency correction that this member applies to its oscillator. 0.000001 is 1 ppm, or one microsecond per second.",
        lambda status: status.rate_ppm / 1e6,
    ),
    Metric(
        "flocktime_quorum",
        "1 if at least three peers vote and most of them agree, so that even a member that lies is outvoted, otherwise 0. "
        "It is 0 in a healthy flock of three.",
        lambda status: status.quorum,
    ),
    Metric(
        "flocktime_peers",
        "Number of known peers, by verdict: good (agrees with the flock), wrong (its clock or OS clock is far off), listening"
        " (answers, but has no vote yet) or silent (no recent packets).",
        lambda status: {each: sum(peer.verdict == each for peer in status.peers) for each in get_args(Verdict)},
        "verdict",
    ),
    Metric(
        "flocktime_duplicate_names",
        "Number of peers that have the same name as this member, and so share its vote. It should be 0.",
        lambda status: len(status.duplicate_names),
    ),
    Metric(
        "flocktime_packets_total",
        "Received flock packets, by result: accepted, malformed, version (an unsupported packet version), unauthenticated (not "
        "signed), unknown_key, forged (wrong signature), replayed, unproven (the sender has not completed the handshake yet) "
        "or own (sent by this member).",
        lambda status: {name: status.counters.get(name, 0) for name in _PACKETS},
        "result",
    ),
)


def read_metrics(clock: Clock, status: FlockStatus | None = None) -> Iterator[tuple[Metric, dict[str, float]]]:
    """Each metric of a clock, of its host page and of its flock, with its values by label value.

    The label value of a metric without a label is ``""``. While its value is unknown, it has none.
    """
    subjects: tuple[tuple[tuple[Metric, ...], object], ...] = (
        (_CLOCK, clock),
        (_CLOCK_STATS, clock.stats()),
        (_PAGE, clock.page),
        (_FLOCK, status),
    )
    for metrics, subject in subjects:
        for metric in metrics if subject is not None else ():
            found = metric.read(subject)
            values = found if metric.label else {"": found}
            yield metric, {label: float(value) for label, value in values.items() if value is not None}


def series(metric: Metric, label: str) -> str:
    """The name of one value in the notation of Prometheus, such as ``flocktime_state{state="alone"}``."""
    return f'{metric.name}{{{metric.label}="{label}"}}' if metric.label else metric.name


def as_text(clock: Clock, status: FlockStatus | None = None) -> str:
    """All metrics in the text format of Prometheus."""
    lines = []
    for metric, values in read_metrics(clock, status):
        lines.append(f"# HELP {metric.name} {metric.help}")
        lines.append(f"# TYPE {metric.name} {'counter' if metric.is_counter else 'gauge'}")
        lines += [f"{series(metric, label)} {value!r}" for label, value in values.items()]
    return "\n".join(lines) + "\n"
