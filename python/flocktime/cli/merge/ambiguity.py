"""Refuses to merge if the output depends on an ambiguous zone or date, or on a missing zone that is probably not UTC."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import UTC

from flocktime._logs.times import HOUR_US, JITTER_US, SECOND_US
from flocktime._logs.zones import AMBIGUOUS, ANY_ZONE, CERTAIN, Span
from flocktime.cli._shared.console import CommandError
from flocktime.cli._shared.time_range import TimeRange
from flocktime.cli.merge.log import STDIN, Log, name_of
from flocktime.cli.merge.notes import listed


def check_dates(logs: Sequence[Log], selection: TimeRange) -> None:
    """Raise ``CommandError`` if the order of day and month decides which records are selected."""
    selected = Span(selection.since_us, selection.until_us)
    for log in logs:
        times = log.keys.times
        if "order" in times.assumed and (date := times.order.doubtful_date(selected, log.keys.written_us)):
            raise CommandError(
                f"{name_of(log.path)}: dates such as {date} can begin with the day or the month, and --since or --until "
                "would select different records in each case. Describe the time with --time-format, "
                "such as 'FILE=%d/%m/%Y %H:%M:%S' or 'FILE=%m/%d/%Y %H:%M:%S'"
            )


def check_zones(logs: Sequence[Log], selection: TimeRange, *, has_default_zone: bool) -> None:
    """Raise ``CommandError`` if the meaning of a zone such as ``CST`` could change the order or the selection.

    Such times have been read as UTC. All times with the same abbreviation are taken to be in the same zone.
    """
    spans = [(log, zone, span) for log in logs for zone, span in log.keys.spans().items()]
    for zone in sorted(selection.zones):
        if not has_default_zone and any(other != zone for _, other, _ in spans):
            raise CommandError(
                f"the time zone {zone} in --since or --until is ambiguous or unknown. "
                "Write an offset such as -06:00 instead, or pass --timezone"
            )
    selected = Span(selection.since_us, selection.until_us)
    for zone in sorted({zone for _, zone, _ in spans} - {CERTAIN}):
        others = [_possible(other, span) for _, other, span in spans if other != zone]
        ends = [Span(us, us) for us in selection.fixed_us]
        affected = []
        for log, span in ((log, span) for log, stated, span in spans if stated == zone):
            overlaps = _possible(zone, span).overlaps
            if any(map(overlaps, ends)) or (selected.overlaps(span) and any(map(overlaps, others))):
                affected.append(name_of(log.path))
        if affected:
            raise CommandError(
                f"{listed(affected)}: the time zone {zone} is ambiguous or unknown, and its meaning could change the output. "
                "State the zone with --timezone FILE=ZONE, such as America/Chicago, Europe/London or UTC+05:30"
            )


def check_missing_zones(logs: Sequence[Log], selection: TimeRange) -> None:
    """Raise ``CommandError`` if times were read as UTC against the evidence, and are compared with times that have a zone."""
    guessed_us: dict[Log, int] = {}
    certain_us: list[int] = []
    has_other_zone = False
    for log in logs:
        is_utc_assumed = log.keys.times.zone is UTC and not log.keys.times.is_zone_given
        for last_us, times in log.keys.last_times():
            if times and times.states_other_zone:
                has_other_zone = True
            if times and times.lacks_zone and is_utc_assumed:
                guessed_us[log] = max(last_us, guessed_us.get(log, 0))
            else:
                certain_us.append(last_us)
    if not guessed_us or not (certain_us or selection.fixed_us):
        return
    # Only the newest file counts, because among many rotated files, some modification time would fit a zone by chance.
    newest = max(guessed_us, key=guessed_us.__getitem__)
    others_end_us = max(certain_us, default=0) if has_other_zone else None
    if reason := _evidence_against_utc(newest, guessed_us[newest], others_end_us):
        raise CommandError(
            f"{name_of(newest.path)}: its times state no zone, and {reason}. "
            "State the zone with --timezone ZONE or --timezone FILE=ZONE, such as America/New_York or UTC"
        )


def _evidence_against_utc(log: Log, end_us: int, others_end_us: int | None) -> str:
    """Return why a log that ends at ``end_us``, read as UTC, is probably in another zone, or ``""``.

    ``others_end_us`` is the end of the records with a known zone, or ``None`` if they state no zone other than UTC.
    """
    ahead_us = end_us - log.keys.written_us
    if abs(ahead_us) <= JITTER_US:
        return ""
    written = "the current time" if log.path == STDIN else "the file's modification time"
    local = time.localtime(end_us // SECOND_US)
    if abs(ahead_us - local.tm_gmtoff * SECOND_US) <= JITTER_US:
        return f"{written} suggests this machine's zone, {local.tm_zone}"
    if HOUR_US / 2 < ahead_us <= ANY_ZONE[1] * HOUR_US and "date" not in log.keys.times.assumed:
        return f"in UTC, its last record would be later than {written}"
    if others_end_us is not None and abs(end_us - others_end_us) > JITTER_US:
        return "other records state a zone that is not UTC"
    return ""


def _possible(zone: str, span: Span) -> Span:
    """Widen a span that was read as UTC, so that it also covers every meaning of its zone."""
    if zone == CERTAIN:
        return span
    least, greatest = AMBIGUOUS.get(zone, ANY_ZONE)
    return Span(span.first_us - max(0, greatest) * HOUR_US, span.last_us - min(0, least) * HOUR_US)
