"""Of the collectors with one name, only one works. Its successor continues with exact counts."""

from __future__ import annotations

import logging
import signal
import subprocess
import threading

import pytest

import flocktime.stream as fs
from flocktime.stream._stopping import GRACE_S
from tests.redis_streams.collecting import (
    CHECKPOINT,
    PATIENCE_S,
    RUNNING_COUNT,
    fill,
    set_constants,
    slow_sink,
    wait_for_calls,
)

#: It saves only when it ends. Its arguments are the lease, the sink's duration and the grace after SIGTERM, in seconds.
PROGRAM = """
import os, sys, time
from flocktime.stream import _stopping
from flocktime.stream.redis import results
from tests.redis_streams.collecting import RUNNING_COUNT, set_constants
from tests.redis_streams.server import connect

set_constants(setattr, LEASE_S=float(sys.argv[1]), SAVE_EVERY_S=3600, POLL_S=0.01)
_stopping.GRACE_S = float(sys.argv[3])
for pane in results(RUNNING_COUNT, connect(os.environ["REDIS_URL"]), "events", name="test", retention=0):
    print(pane.value["n"], flush=True)
    time.sleep(float(sys.argv[2]))
"""


def counts(collector):
    return [pane.value["n"] for pane in collector.panes]


@pytest.fixture
def start_process(client, collect, python):
    """Starts a collector that resumes after two entries, and returns when it has delivered the count of the third."""

    def start(lease_s=3600, sink_s=0, grace_s=3600):
        fill(client, 2)
        collect(RUNNING_COUNT).reach(2).stop()
        fill(client, 1)
        process = python("-c", PROGRAM, lease_s, sink_s, grace_s, stdout=subprocess.PIPE)
        assert process.stdout.readline() == "3\n"
        return process

    return start


def test_a_standby_is_silent_until_the_owner_stops(client, collect, caplog, monkeypatch):
    """A standby emits nothing at first, and then continues exactly where the owner stopped."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    caplog.set_level(logging.INFO, "flocktime.stream")
    fill(client, 1)
    owner = collect(RUNNING_COUNT).reach(1)
    standby = collect(RUNNING_COUNT).until(lambda: "standing by" in caplog.text)
    fill(client, 1)
    owner.reach(2).stop()
    fill(client, 1)
    assert (counts(owner), counts(standby.reach(3))) == ([1, 2], [3])


def test_a_standby_that_stops_leaves_the_lease_alone(client, collect, caplog):
    """The owner continues undisturbed after a standby stops."""
    caplog.set_level(logging.INFO, "flocktime.stream")
    fill(client, 1)
    owner = collect().reach(1)
    collect().until(lambda: "standing by" in caplog.text).stop()
    fill(client, 1)
    owner.reach(2)
    assert "taken over" not in caplog.text


def test_sigterm_saves_and_hands_over(client, collect, start_process):
    """The process ends by the signal, and its successor repeats no pane."""
    process = start_process()
    process.terminate()
    assert process.wait(PATIENCE_S) == -signal.SIGTERM
    fill(client, 1)
    assert counts(collect(RUNNING_COUNT).reach(4)) == [4]


def test_sigterm_ends_a_collector_whose_sink_hangs(start_process):
    """A blocked sink does not keep the process alive after SIGTERM."""
    process = start_process(sink_s=3600, grace_s=GRACE_S)
    process.terminate()
    assert process.wait(PATIENCE_S) == -signal.SIGTERM


def test_after_a_kill_the_successor_awaits_the_lease_and_repeats_unsaved_output(client, collect, start_process):
    """The successor starts after the lease expires, and emits the panes since the last checkpoint again."""
    process = start_process(lease_s=0.5)
    process.kill()
    process.wait()
    renewed_ms = int(client.hget(CHECKPOINT, "renewed"))
    fill(client, 1)
    assert counts(collect(RUNNING_COUNT).reach(4)) == [3, 4]
    assert int(client.hget(CHECKPOINT, "renewed")) >= renewed_ms + 500


def test_a_stalled_collector_cannot_overwrite_its_successor(client, collect, caplog, monkeypatch):
    """A collector that lost its lease stands by, and later resumes from its successor's checkpoint."""
    set_constants(monkeypatch.setattr, LEASE_S=1.1)  # The owner renews its lease once a second.
    resume = threading.Event()
    fill(client, 3)
    stalled = collect(RUNNING_COUNT, sink=lambda _: resume.wait(PATIENCE_S))
    stalled.until(lambda: stalled.panes)
    set_constants(monkeypatch.setattr, LEASE_S=3600)
    fill(client, 1)
    successor = collect(RUNNING_COUNT).reach(4)
    resume.set()
    stalled.until(lambda: "taken over" in caplog.text)
    wait_for_calls(client, "eval")
    assert counts(stalled) == [1]
    successor.stop()
    fill(client, 1)
    assert counts(stalled.reach(5)) == [1, 5]


def test_two_collectors_advance_although_each_pane_outlasts_the_lease(client, collect, monkeypatch):
    """A sink that is slower than the lease does not make two collectors repeat the same pane forever."""
    set_constants(monkeypatch.setattr, LEASE_S=0.05)
    fill(client, 3)
    first, second = (collect(RUNNING_COUNT, sink=slow_sink(0.2)) for _ in range(2))
    first.until(lambda: 3 in (first.total, second.total) or len(first.panes) > 10)
    assert 3 in (first.total, second.total)


def test_a_state_that_is_slow_to_save_lengthens_the_lease(client, collect, monkeypatch):
    """The stored lease exceeds the default if saving takes long in comparison."""
    set_constants(monkeypatch.setattr, LEASE_S=0.001)
    fill(client, 1000, text="x" * 1000)
    query = fs.Stream().window(fs.Session(3600)).agg(texts=fs.collect("text"))
    collect(query).until(lambda: client.hget(CHECKPOINT, "position") == b"1000")
    assert int(client.hget(CHECKPOINT, "lease")) > 1
