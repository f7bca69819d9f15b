"""Measured round trips as the delays of a simulated network."""

from __future__ import annotations

from pathlib import Path

import pytest

from flocktime.simulation import ScenarioError, find_scenario, read_latencies
from tests.replay.recorded import TRACES, needs_traces

#: Round trips between regions of a cloud, which are not part of this repository.
MEASURED = TRACES / "latency" / "gcp"


def write(folder: Path, **files: str) -> Path:
    for name, text in files.items():
        (folder / f"{name}.dat").write_text(text)
    return folder


def test_reading_latencies(tmp_path: Path) -> None:
    """Places have the order of their file names, whatever the order of the lines."""
    write(tmp_path, b="3/4/9/1:a\n0.2/0.3/1/0.1:b\n", a="0.1/0.2/1/0.05:a\n\n2.5/4/9/1:b\n5/6/7/1:elsewhere\n")
    matrix = read_latencies(tmp_path)["matrix"]
    assert matrix["regions"] == ["a", "b"]
    assert [[link["min_ms"] for link in row] for row in matrix["links"]] == [[0.1, 2.5], [3, 0.2]]
    assert matrix["links"][0][1] == {"min_ms": 2.5, "avg_ms": 4, "mdev_ms": 1}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("1/2/3:a", "line 1: must be min/avg/max/mdev:place"),
        ("1/2/3/1:a\n1/2/3/1:a", "line 2: a is listed twice"),
        ("3/2/3/1:a", "line 1: must be min/avg/max/mdev:place"),
        ("1/2.2.2/3/1:a", "line 1: must be min/avg/max/mdev:place"),
        ("1/2/3/1:b", "has no round trip to a"),
        ("", "has no round trip to a"),
    ],
)
def test_invalid_lines(tmp_path: Path, text: str, message: str) -> None:
    """The error names the file and the line."""
    with pytest.raises(ScenarioError, match=message.replace(".", r"\.")) as raised:
        read_latencies(write(tmp_path, a=text))
    assert "a.dat" in str(raised.value)


def test_folders_without_files(tmp_path: Path) -> None:
    """An empty or missing folder is refused."""
    for folder in (tmp_path, tmp_path / "none"):
        with pytest.raises(ScenarioError, match=r"not a directory that contains \*\.dat files"):
            read_latencies(folder)


@needs_traces
def test_a_flock_around_the_world() -> None:
    """20 members in regions up to 150 ms apart synchronise."""
    scenario = find_scenario("gcp").with_changes(nodes=20, seconds=60, delay=read_latencies(MEASURED))
    outcome = scenario.run(1).outcome
    assert outcome.series[-1].synchronised == 20
