"""Compares the outcome of a statement on replicated models with its outcome on the plain twin."""

from enum import Enum

import sqlalchemy as sa

from flocktime.integrations.replication import ReplicationError


class Verdict(Enum):
    SAME = "the same result and live rows"
    SAME_VIOLATION = "both twins report a violated constraint"
    REFUSED = "ReplicationError, and nothing has changed"
    BOTH_CONFLICTS = "the IntegrityError that the manual announces for ON CONFLICT DO NOTHING"
    INVALID = "plain SQLAlchemy or the database rejects the statement"
    WRONG_ROWS = "the stored rows are wrong"
    WRONG_RESULT = "the result is wrong"
    UNCLEAR_ERROR = "an error that the plain twin does not raise"

    @property
    def breaks_promise(self):
        return self in (Verdict.WRONG_ROWS, Verdict.WRONG_RESULT, Verdict.UNCLEAR_ERROR)


def judge(ours, plain, first_rows):
    """``first_rows`` are the rows of the replicated twin before the statement."""
    is_violation = isinstance(plain.error, sa.exc.IntegrityError)
    if plain.error is not None and not is_violation:
        return Verdict.INVALID
    if has_both_kinds_of_conflict(ours, plain):
        return Verdict.BOTH_CONFLICTS
    if isinstance(ours.error, ReplicationError):
        return Verdict.REFUSED if ours.rows == first_rows else Verdict.WRONG_ROWS
    if is_violation and isinstance(ours.error, sa.exc.IntegrityError):
        return Verdict.SAME_VIOLATION
    if ours.error is not None:
        return Verdict.UNCLEAR_ERROR
    if is_violation or live_rows(ours.rows) != live_rows(plain.rows) or damaged_rows(first_rows, ours.rows):
        return Verdict.WRONG_ROWS
    return Verdict.SAME if ours.result == plain.result else Verdict.WRONG_RESULT


def has_both_kinds_of_conflict(ours, plain):
    """A stated limit: DO NOTHING became an upsert that replaces a tombstone, and a live row had one of its unique values."""
    if plain.error is not None or not isinstance(ours.error, sa.exc.IntegrityError):
        return False
    is_rewritten = any("DO NOTHING" in sql for sql in plain.sql) and "DO UPDATE" in ours.error.statement
    return is_rewritten and "unique constraint" in str(ours.error.orig).lower()


def live_rows(rows):
    return {key: row.values for key, row in rows.items() if not row.is_deleted}


def damaged_rows(before, after):
    """The keys of replicated rows that were removed, or changed without a greater version, and of changed tombstones."""
    damaged = []
    for key, old in before.items():
        new = after.get(key)
        if old.version is None or new == old:
            continue
        if new is None or new.version <= old.version:
            damaged.append(key)
        elif old.is_deleted and new.is_deleted and new.values[:2] != old.values[:2]:
            damaged.append(key)  # a tombstone may give up only its parent and its unique value
    return damaged


def describe(seed, verdict, ours, plain):
    """What a reader needs to understand a verdict."""
    lines = [f"statement {seed}: {verdict.value}", f"  forms: {sorted(ours.statement.taken)}"]
    for name, outcome, other in [("plain", plain, ours), ("ours", ours, plain)]:
        lines.append(f"  {name}: {outcome.error or outcome.result!r}")
        if outcome.rows and other.rows:
            lines.append(f"    rows only here: {live_rows(outcome.rows).items() - live_rows(other.rows).items()}")
        lines += [f"    {sql}" for sql in outcome.sql]
    return "\n".join(lines)
