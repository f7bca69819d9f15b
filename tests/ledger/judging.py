"""Finds out what has become of each event."""

import re
from collections import Counter

from tests.ledger.events import COUNTED


def ids_in(text):
    return re.findall(r"\be\d+\b", text)


def kept_in(database):
    """The id and the reason of each event in ``flocktime_asides``."""
    rows = database.sql("SELECT record, reason FROM flocktime_asides WHERE record IS NOT NULL")
    return [(event, reason) for record, reason in rows for event in ids_in(record)]


class Ledger:
    def __init__(self, database, events):
        self._fates = {event.id: event.fate for event in events}
        self._counted = Counter(event for _, value in database.rows() for event in value["ids"])
        in_table = kept_in(database)
        self.reasons = dict(in_table)
        self.lost = self._fates.keys() - self._counted.keys() - self.reasons.keys()
        self.both = self._counted.keys() & self.reasons.keys()
        self.counted_twice = _repeated(self._counted)
        self.kept_twice = _repeated(Counter(event for event, _ in in_table))

    def check_exact(self):
        """Each event has the fate that it would have without any fault, and has it once."""
        assert not self.lost, f"neither counted nor kept: {self.lost}"
        assert not self.both, f"both counted and kept: {self.both}"
        assert not self.counted_twice, f"counted twice: {self.counted_twice}"
        assert not self.kept_twice, f"kept twice: {self.kept_twice}"
        assert dict.fromkeys(self._counted, COUNTED) | self.reasons == self._fates


def _repeated(counter):
    return {event for event, times in counter.items() if times > 1}
