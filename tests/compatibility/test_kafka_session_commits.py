"""The recorded commits of a Kafka job with sessions. Never change them: consumer groups store this metadata."""

from contextlib import suppress

import pytest

import flocktime.stream as fs
from tests.compatibility import kafka_job

WHOLE = "flocktime/1 q1Sh-9_ISia_zwGINzRvyQ 1772366480000 1772366480000 0 -1 0 2906624794 1772366314000 1772366314000"
#: An operator has skipped the first four messages, so this metadata ends with ``LOST_MS``.
SKIPPED = (
    "flocktime/1 q1Sh-9_ISia_zwGINzRvyQ 1772366480000 1772366480000 4 1772366484999 0 2906624794 "
    "1772366454000 1772366454000 1772366484999"
)


def run(offset, metadata, end):
    """Continue from a commit. Return the new metadata, the size of each session, and the errors of the asides."""
    query = fs.Stream(time="at", unit="ms", max_delay=5).window(fs.Session(21), by="pump").agg(n=fs.count())
    broker = kafka_job.Broker({"offset": offset, "metadata": metadata, "leader_epoch": kafka_job.LEADER_EPOCH}, end)
    sizes, asides = [], []
    with kafka_job.running(broker, query, aside=asides.append) as results, suppress(kafka_job.Drained):
        for _, panes in results:
            sizes += [pane.value["n"] for pane in panes]
    return broker.commit["metadata"], sizes, [type(aside.error).__name__ for aside in asides]


@pytest.mark.parametrize(("offset", "metadata"), [(0, WHOLE), (4, SKIPPED)])
def test_writes_the_recorded_commit(offset, metadata):
    """A member that is not yet upgraded can take over."""
    assert run(offset, "", end=5)[0] == metadata


def test_resumes_from_the_recorded_commits():
    """A whole session is emitted, and an incomplete session is reported."""
    assert run(5, WHOLE, end=7)[1:] == ([6], [])
    assert run(5, SKIPPED, end=7)[1:] == ([], ["RecordsDeleted"])
