"""The trial of a running total. Every engine must store the total after each reading."""

from __future__ import annotations

import time

from benches.comparison.kafka_to_postgres.job import TABLE
from benches.comparison.kafka_to_postgres.trials import Backlog
from benches.comparison.kafka_to_postgres.workload import Totals, expected_totals
from psycopg import Connection
from psycopg.errors import UndefinedTable
from tests.campaigns.common.processes import ChildProcess, HarnessError
from tests.waiting import until

#: The other engines store their states after their rows, so a trial continues for this long after the last row.
CHECKPOINT_S = 2
DEVICES = f"FROM {TABLE} WHERE starts_with(key, 'device')"


class TotalsBacklog(Backlog):
    """flocktime stores a row for each device and second, with a list of totals. The other engines store a row for each total."""

    def _await_results(self, collector: ChildProcess, database: Connection) -> None:
        size = "jsonb_array_length(value -> 'outputs')" if collector.name == "flocktime" else "1"
        count_totals = f"SELECT coalesce(sum({size}), 0) {DEVICES}"

        def is_complete() -> bool:
            if collector.process.poll() is not None:
                raise HarnessError(f"{collector.name} has ended:\n{collector.errors()}")
            [[stored]] = database.execute(count_totals)
            return stored >= len(self._readings)

        def describe_failure() -> str:
            return f"{collector.name} has not stored all {len(self._readings)} totals\n{collector.errors()}"

        until(is_complete, describe_failure, pause_s=1, ignoring=[UndefinedTable])
        time.sleep(CHECKPOINT_S)

    def _check_results(self, engine: str, database: Connection) -> None:
        """Raise ``RuntimeError`` if a total is wrong, missing, duplicated or out of order."""
        select = f"SELECT key, ARRAY[total] {DEVICES} ORDER BY position"
        if engine == "flocktime":
            select = f"SELECT key, value -> 'outputs' {DEVICES} ORDER BY window_end"
        stored: Totals = {}
        for key, totals in database.execute(select):
            stored.setdefault(key, []).extend(totals)
        expected = expected_totals(self._readings)
        if wrong := sorted(key for key in stored | expected if stored.get(key) != expected.get(key)):
            raise RuntimeError(f"{engine} has stored wrong totals for {len(wrong)} devices, such as {wrong[:4]}")
