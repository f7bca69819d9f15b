"""``Comparison``: everything that ``flocktime compare`` finds out about two tables."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from flocktime.cli.compare.aligned import AlignedSwitch
from flocktime.cli.compare.differences import Differences, Example, Period
from flocktime.cli.compare.lag import wait_for_new_collector
from flocktime.cli.compare.moments import MILLISECOND, MINUTE, text_of, time_of
from flocktime.cli.compare.sessions import SessionSwitch
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Side, Switch, Unsafe, has_skipped
from flocktime.cli.compare.tables import ResultTable
from flocktime.cli.compare.views import Views
from flocktime.stream.windows import Session

#: A running collector commits every 5 s. After this time without a commit, it has probably stopped.
STOPPED_AFTER: Final = MINUTE
#: The new query gets a warning if its share of bad records exceeds the old query's share by this much.
MORE_BAD: Final = 0.01


@dataclass
class Comparison:
    """A time is ``None`` if it is unknown."""

    old: str
    new: str
    #: The requested cut. Without a request, it is the cut that a view already has.
    cut: int | None
    periods: list[Period] = field(default_factory=list)
    #: Examples of changed rows.
    examples: list[Example] = field(default_factory=list)
    only_old_examples: list[Example] = field(default_factory=list)
    only_new_examples: list[Example] = field(default_factory=list)
    earliest_cut: int | None = None
    latest_cut: int | None = None
    #: The old table's rows that end by this time are final.
    old_final_until: int | None = None
    #: Why the requested cut is unsafe. Without a request, why there is no safe cut.
    problem: str | None = None
    #: When to try again, if waiting can solve the problem.
    retry_at: int | None = None
    warnings: list[str] = field(default_factory=list)
    sql: str | None = None

    @property
    def may_old_stop(self) -> bool:
        return self.cut is not None and self.old_final_until is not None and self.cut <= self.old_final_until


def compare(snapshot: Snapshot, old: ResultTable, new: ResultTable, at: int | None) -> Comparison:
    found = Comparison(old.name, new.name, cut=None)
    found.warnings += _warnings_about_collectors(snapshot, old, new)
    try:
        unit = _shared_unit(old, new)
        differences = Differences(snapshot, old, new, unit)
        found.periods = differences.periods()
        found.examples = differences.changed(found.periods)
        found.only_old_examples = differences.only_old(found.periods)
        found.only_new_examples = differences.only_new(found.periods)
        views = Views(snapshot, old, new, unit)
        found.cut = views.current_cut()
        found.warnings += views.warnings()
        switch = _switch(snapshot, _side(old), _side(new))
        switch.check_progress()
        found.old_final_until = switch.final_until()
        wait_for_new_collector(snapshot, _side(old), _side(new))
        _find_cuts(found, switch, views, at)
    except Unsafe as unsafe:
        found.problem = str(unsafe)
        found.retry_at = unsafe.retry_at
    if found.cut is not None:
        found.warnings += _warnings_about_old_rows(old, found.cut)
    return found


def _find_cuts(found: Comparison, switch: Switch, views: Views, at: int | None) -> None:
    """Fill in the safe cuts, and the view for ``at``. Raises ``Unsafe``."""
    earliest = max([switch.earliest(), *views.limits()])
    latest = switch.latest()
    if earliest.time > latest.time:
        raise switch.explain_no_cut(earliest, latest)
    first = switch.first_cut(earliest.time, latest.time)
    last = switch.last_cut(earliest.time, latest.time)
    # Among many sessions, only one of the two searches may succeed.
    cuts = [cut for cut in (first, last) if cut is not None]
    found.earliest_cut = min(cuts, default=None)
    found.latest_cut = max(cuts, default=None)
    if at is None:
        if found.earliest_cut is None:
            raise switch.explain_no_cut(earliest, latest)
        return
    if at < earliest.time:
        raise Unsafe(f"{text_of(at)} is too early: {earliest.reason}. Choose a later cut")
    if at > latest.time:
        raise Unsafe(f"{text_of(at)} is too late: {latest.reason}", switch.retry_at(at))
    found.sql = views.statements(switch.check_windows(at))
    found.cut = at


def _shared_unit(old: ResultTable, new: ResultTable) -> str | None:
    """Return the unit of the bounds in both tables, or ``None`` if they are dates. Raises ``Unsafe``."""
    units = {table.outline.unit for table in (old, new) if table.outline is not None}
    if old.has_numbers != new.has_numbers or len(units) > 1:
        raise Unsafe(
            f"the bounds of the windows have different units in {old.name} and {new.name}, so one view cannot contain both. "
            "Give the new query the unit of the old query, and start it again in another table"
        )
    if not old.has_numbers:
        return None
    return units.pop() if units else _side(old).query.unit


def _side(table: ResultTable) -> Side:
    if table.outline is None:
        raise Unsafe(
            f"the progress of {table.name} does not describe one query, so its windows, its gaps and its open sessions cannot "
            "be checked. Run all its collectors with flocktime 0.14.0 or newer, and with the same query, for a few seconds"
        )
    return Side(table, table.outline)


def _switch(snapshot: Snapshot, old: Side, new: Side) -> Switch:
    if old.query.source != new.query.source:
        raise Unsafe(
            f"{old.table.name} follows {old.query.source!r}, but {new.table.name} follows {new.query.source!r}, so it cannot "
            "be checked whether both have read the same events. Run the new query on the same source"
        )
    has_sessions = isinstance(old.query.window, Session)
    if has_sessions != isinstance(new.query.window, Session):
        raise Unsafe(
            "only one table has sessions, so a view would repeat or omit events. Let readers choose between the tables"
        )
    if has_sessions:
        return SessionSwitch(snapshot, old, new)
    return AlignedSwitch(snapshot, old, new)


def _warnings_about_collectors(snapshot: Snapshot, old: ResultTable, new: ResultTable) -> Iterator[str]:
    [(now,)] = snapshot.select("SELECT CURRENT_TIMESTAMP")
    for table in old, new:
        updated_at = min(each.updated_at for each in table.partitions.values())
        if updated_at < time_of(now) - STOPPED_AFTER:
            yield (
                f"A collector of {table.name} has stored nothing since {text_of(updated_at)}. "
                "It cannot report events that the source has lost since then."
            )
    if new.bad / max(new.records, 1) > old.bad / max(old.records, 1) + MORE_BAD:
        advice = "Check the new collector's log for a misspelt column."
        if _counts_omitted_windows(new):
            advice = "That is normal on a trimmed topic, where each omitted window counts as bad, if the number stops rising."
        yield (
            f"{new.name} has rejected {new.bad:,} of {new.records:,} records as bad, but {old.name} only {old.bad:,} of "
            f"{old.records:,}. {advice}"
        )


def _counts_omitted_windows(table: ResultTable) -> bool:
    is_on_kafka = table.outline is not None and table.outline.source.startswith("kafka:")
    return is_on_kafka and any(each.details.omitted_until_ms for each in table.partitions.values())


def _warnings_about_old_rows(old: ResultTable, cut: int) -> Iterator[str]:
    idle = [str(number) for number, each in old.partitions.items() if each.complete_until < cut <= each.stored_until]
    if idle:
        yield (
            f"These partitions of {old.name} are idle, so their last rows before the cut stay early: {', '.join(idle)}. "
            "A stalled producer could still add to those rows."
        )
    gaps = [each.details for each in old.partitions.values() if has_skipped(each)]
    if gaps and (start := int(MILLISECOND * min(each.gap_from_ms for each in gaps))) < cut:
        end = int(MILLISECOND * max(each.gap_until_ms for each in gaps))
        yield f"{old.name} may lack events that arrived from {text_of(start)} to {text_of(end)}. The view cannot restore them."
