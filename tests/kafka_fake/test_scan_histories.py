"""A scan with timers on Kafka equals a plain loop, whatever happens to its collectors, its topic and its database."""

from collections import Counter

import pytest

from tests.kafka_fake.scan_history import History
from tests.kafka_fake.timed_scan import MAX_DELAY_MS, expected_outcomes

_MISHAPS = (
    *("crashes", "frozen collectors", "added partitions", "future timestamps"),
    *("restored databases", "moved offsets", "outages", "trims", "wrong clocks"),
    "delayed messages with the broker's time",
)


def check_history(seed, folder):
    """Return how often each thing has happened."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        history = History(seed, monkeypatch, folder)
        stored = history.play()
    producers = history.producers
    assert stored.outcomes == expected_outcomes(producers.sent, stored, history.expire_s)
    assert stored.future == sorted(producers.future)
    if producers.spread_s <= MAX_DELAY_MS / 1000:
        assert stored.late == []
    assert stored.late == sorted(producers.delayed.intersection(stored.late))
    return history.totals + Counter(events=len(producers.sent), delayed=len(producers.delayed), late=len(stored.late))


@pytest.mark.slow
def test_seeded_histories(campaign, tmp_path_factory):
    """No output or aside is lost, repeated or misplaced.

    Only an outage can make a record late, and only if the producers do not reconnect within ``max_delay`` of each other.
    """
    totals = Counter()
    for seed in range(300 if campaign else 8):
        print("seed", seed)
        totals += check_history(seed, tmp_path_factory.mktemp("history"))
    print(dict(totals))
    assert [name for name in _MISHAPS if not totals[name]] == []
