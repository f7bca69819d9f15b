"""``simulate``: reproducible runs, typed outcomes, invalid scenarios."""

from __future__ import annotations

import json
import os
import re
import threading
from pathlib import Path

import pytest

from flocktime.simulation import Outcome, ScenarioError, read_scenario, simulate
from flocktime.simulation import _running as running
from tests.flock.simulation.worlds import small
from tests.repository import ROOT


@pytest.mark.parametrize("seed", [-1, 2**64])
def test_invalid_seeds(seed: int) -> None:
    """A seed must have 64 bits."""
    with pytest.raises(ScenarioError, match="seed"):
        simulate(small(), seed)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"{", "not JSON"),
        (b"\xff\xfe{}", "not JSON"),
        (b"[1]", "must be a JSON object, is list"),
        (b"[" * 100_000, "JSON"),
        pytest.param(b'{"seconds": ' + b"9" * 5_000 + b"}", "a number has more than 4,300 digits", id="long number"),
    ],
)
def test_invalid_files(tmp_path: Path, content: bytes, message: str) -> None:
    """The error names the file."""
    path = tmp_path / "scenario.json"
    path.write_bytes(content)
    with pytest.raises(ScenarioError, match=message) as raised:
        read_scenario(path)
    assert str(path) in str(raised.value)


def test_the_rounds_of_a_synchronous_run_are_limited() -> None:
    """Each round keeps a sample, whatever ``sample_every_s`` is, so millions of rounds would take gigabytes."""
    scenario = {"nodes": 3, "seconds": 1_000_001, "sample_every_s": 100, "synchronous": {"strides": [1]}}
    with pytest.raises(ScenarioError, match=r"synchronous rounds\): must be from 1 to 1000000, got 1000001"):
        simulate(scenario, progress=lambda _: pytest.fail("the run has started"))


def test_a_tiny_rate_of_messages_sends_none() -> None:
    """The pause before the first message is longer than any simulated time."""
    assert simulate({"nodes": 5, "seconds": 10, "traffic": {"messages_per_s": 1e-300}}).totals.messages == 0


@pytest.mark.slow
def test_the_messages_in_flight_are_limited() -> None:
    """Heavy traffic on a slow network ends the run with advice, before it exhausts the memory."""
    network = {"delay": {"jitter": {"base_us": 1e8}}}
    with pytest.raises(ScenarioError, match=r"more than 5000000 messages are in flight.*reduce traffic"):
        simulate({"nodes": 5, "seconds": 12, "traffic": {"messages_per_s": 100_000}, "network": network})


@pytest.mark.parametrize("name", ["/dev/zero", "."])
def test_other_kinds_of_files(name: str) -> None:
    """Devices, which may never end, and folders are refused."""
    if not Path(name).exists():
        pytest.skip("this system has no such device")
    with pytest.raises(ScenarioError, match="neither a file nor a pipe"):
        read_scenario(Path(name))


@pytest.mark.skipif(not hasattr(os, "mkfifo"), reason="this platform has no pipes with names")
@pytest.mark.parametrize("fits", [True, False])
def test_scenarios_from_a_pipe(fits: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A pipe is read up to the maximum size."""
    content = json.dumps(small()).encode()
    monkeypatch.setattr(running, "_MAX_BYTES", len(content) - (not fits))
    path = tmp_path / "pipe"
    os.mkfifo(path)
    writer = threading.Thread(target=path.write_bytes, args=(content,))
    writer.start()
    try:
        if fits:
            assert read_scenario(path) == small()
        else:
            with pytest.raises(ScenarioError, match="larger than"):
                read_scenario(path)
    finally:
        writer.join()


def test_scenarios_from_a_file(tmp_path: Path) -> None:
    """The content is returned unchanged."""
    path = tmp_path / "scenario.json"
    path.write_text(json.dumps(small()))
    assert read_scenario(path) == small()


def test_the_scenario_of_the_documentation() -> None:
    """The example in ``docs/reference/simulation.md`` is valid."""
    guide = (ROOT / "docs" / "reference/simulation.md").read_text(encoding="utf-8")
    (block,) = re.findall(r"```json\n(.*?)```", guide, re.DOTALL)
    scenario = json.loads(block)
    assert simulate({**scenario, "nodes": 4}, 1).seconds == scenario["seconds"]


def test_a_stored_scenario_loses_its_retired_fields(tmp_path: Path) -> None:
    """They had no effect. The same words stay where they are values."""
    path = tmp_path / "scenario.json"
    path.write_text(json.dumps({**small(), "name": "contacts", "gossip": {"contacts": 3}}))
    assert read_scenario(path) == {**small(), "name": "contacts", "gossip": {}}


def test_an_empty_outcome_raises_the_documented_error() -> None:
    """The error names the missing fields."""
    with pytest.raises(TypeError, match="summary"):
        Outcome.from_dict({})
