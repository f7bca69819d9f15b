"""Seeded histories with kills, restores, rebalances, rejected events and wrong queries.

With ``--campaign``, each source gets 330 histories, and the test prints their figures.
"""

# pytest: slow

from collections import Counter

import pytest

from tests.ledger import histories
from tests.ledger.judging import Ledger
from tests.tables.storage import FOLLOWED

ON_BOTH = {histories.KILL, histories.STOP, histories.TAKEOVER, histories.RESTORE, histories.WRONG_QUERY}
BOTH = "both counted and kept"
OUTCOMES = {"kept as late", "kept as future", "kept as bad", "exact histories"}


def judge(history):
    """Check a finished history, and return its figures."""
    ledger = Ledger(history.database, history.events.all)
    assert ledger.lost <= history.excused, f"neither counted nor kept: {ledger.lost - history.excused}"
    assert not ledger.kept_twice
    figures = history.faults + Counter(f"kept as {reason}" for reason in ledger.reasons.values())
    figures["events"] = len(history.events.all)
    figures[BOTH] = len(ledger.both)
    figures["counted twice"] = len(ledger.counted_twice)
    figures["lost by Redis"] = len(ledger.lost)
    if not history.faults.keys() & {histories.WRONG_QUERY, histories.LOST_WRITES}:
        ledger.check_exact()
        figures["exact histories"] = 1
    return figures


@pytest.mark.parametrize(
    ("source", "required"),
    [(histories.OnRedis, {histories.LOST_WRITES}), (histories.OnKafka, {histories.REBALANCE, histories.REWIND, BOTH})],
    ids=["redis", "kafka"],
)
def test_each_event_is_counted_or_kept(source, required, database, rng, campaign, capsys):
    """Unless a query was wrong or Redis has lost writes, each event also has exactly the fate that it has without faults."""
    count = {"sqlite": 20, "postgresql": 2}[database.kind] * (15 if campaign else 1)
    totals = Counter(histories=count)
    for _ in range(count):
        with pytest.MonkeyPatch.context() as monkeypatch:
            history = source(rng.getrandbits(32), database, monkeypatch)
            history.run()
        totals.update(judge(history))
        database.drop_backups()
        for name in FOLLOWED:
            database.sql(f"DROP TABLE {name}")
    if campaign:
        with capsys.disabled():
            print(
                f"\n{source.__name__}, {database.kind}:", ", ".join(f"{total} {what}" for what, total in totals.items())
            )
    if count >= 20:
        assert ON_BOTH | required | OUTCOMES <= (+totals).keys()
