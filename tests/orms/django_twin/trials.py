"""Runs the random calls of one schema on both sides, and counts their outcomes."""

from __future__ import annotations

from collections import Counter
from random import Random

from django.db import connections, models

from tests.orms.django_twin.calls import KINDS, Call, random_call
from tests.orms.django_twin.comparison import Difference, Verdict, actions_that_ran, judge, judge_by_sqlite, live
from tests.orms.django_twin.databases import Database, Effect
from tests.orms.django_twin.schemas import DATABASE_ACTIONS, PYTHON_ACTIONS, Rows, Schema, random_rows, random_schema

#: A schema gets new rows so many times, because deletions soon empty its tables.
_ROUNDS = 8
_CALLS_PER_ROUND = 6


class Twins:
    """The aliases of two empty databases on the same engine, and of a third database on SQLite."""

    def __init__(self, ours: str, plain: str, sqlite: str) -> None:
        self._ours = ours
        self._plain = plain
        self._sqlite = sqlite
        #: How often each verdict was given, each action ran, and each kind of call changed replicated rows.
        self.outcomes: Counter[str] = Counter()
        self._action_kinds = [PYTHON_ACTIONS]
        if hasattr(models, "DB_CASCADE"):
            has_default = connections[ours].features.supports_on_delete_db_default
            self._action_kinds.append(tuple(each for each in DATABASE_ACTIONS if has_default or "DEFAULT" not in each))

    def try_schema(self, seed: str) -> None:
        """Raises ``Difference``, with notes that describe the schema, the rows and the calls."""
        rng = Random(seed)
        schema = random_schema(rng, rng.choice(self._action_kinds))
        with (
            Database(self._ours, schema, is_plain=False) as ours,
            Database(self._plain, schema, is_plain=True) as plain,
        ):
            for _ in range(_ROUNDS):
                self._try_rows(rng, schema, ours, plain)

    def missing_outcomes(self) -> list[str]:
        """The actions that have never run, and the kinds of calls that have never changed a replicated row."""
        actions = [action for kind in self._action_kinds for action in kind]
        return [each for each in (*actions, *KINDS) if not self.outcomes[each]]

    def _try_rows(self, rng: Random, schema: Schema, ours: Database, plain: Database) -> None:
        rows = random_rows(rng, schema)
        ours.load(rows)
        plain.load(rows)
        calls = [random_call(rng, schema) for _ in range(_CALLS_PER_ROUND)]
        for at, call in enumerate(calls):
            our_effect, plain_effect = ours.run(call), plain.run(call)
            try:
                verdict = self._judge(schema, call, our_effect, plain_effect)
            except Difference as difference:
                sources = [each.source for each in calls[: at + 1]]
                difference.add_note("\n".join([str(schema), *_lines(rows), *sources]))
                raise
            self.outcomes[verdict.value] += 1
            if verdict is Verdict.SAME:
                self.outcomes.update(actions_that_ran(schema, our_effect))
                is_changed = plain_effect.after[call.table] != plain_effect.before[call.table]
                if is_changed and schema.tables[call.table].is_replicated:
                    self.outcomes[call.kind] += 1
            if live(our_effect.after) != plain_effect.after:
                return  # After a refusal or a limit, the two sides are no longer twins.

    def _judge(self, schema: Schema, call: Call, ours: Effect, plain: Effect) -> Verdict:
        try:
            return judge(schema, call, ours, plain)
        except Difference:
            if connections[self._plain].vendor == "sqlite":
                raise
        with Database(self._sqlite, schema, is_plain=True) as on_sqlite:
            on_sqlite.load(plain.before)
            return judge_by_sqlite(schema, call, ours, on_sqlite.run(call))


def _lines(rows: Rows) -> list[str]:
    return [f"{name} {key}: {row}" for name, table in rows.items() for key, row in table.items()]
