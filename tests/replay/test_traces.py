"""Logs of real systems, which are not part of this repository.

The tests read them from the folder in the environment variable ``FLOCKTIME_TRACES`` and are skipped without it. The other
tests have small logs of the same formats.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import Timestamp
from flocktime.cli.main import _parser
from flocktime.cli.replay import command
from flocktime.replay import LogError, read_log, replay
from tests.replay.recorded import SOUND, Expected, needs_traces, path_of

if TYPE_CHECKING:
    from flocktime.testing import ManualSource

pytestmark = needs_traces


MALFORMED = "vector-clocks/voldemort-simple-threadnames.log"


@pytest.mark.parametrize("expected", SOUND, ids=lambda expected: expected.name)
def test_no_timestamp_contradicts_a_real_log(expected: Expected) -> None:
    """Every sound file is read completely, and every edge agrees with the timestamps."""
    result = replay(read_log(path_of(expected.name)))
    recording = result.recording
    found = Expected(
        expected.name,
        len(recording.processes),
        len(recording.events),
        sum(edge.is_message for edge in recording.edges),
        len(result.by_wall_clock.inverted),
    )
    assert found == expected
    assert result.by_timestamp.judged == len(recording.edges)
    assert result.contradictions == 0


class Deaf:
    """A clock whose ``update_many`` ignores the received timestamps."""

    def __init__(self, node: int, source: ManualSource) -> None:
        self._node, self._source = node, source
        self._state = (0, 0)

    def now(self) -> Timestamp:
        at = self._source() // 1000
        self._state = (at, 0) if at > self._state[0] else (self._state[0], self._state[1] + 1)
        return Timestamp(*self._state, node=self._node)

    def update_many(self, _: list[Timestamp], /) -> Timestamp:
        return self.now()


@pytest.mark.parametrize("name", [expected.name for expected in SOUND if expected.inverted])
def test_a_deaf_clock_is_detected(name: str) -> None:
    """Clocks that ignore received timestamps contradict the same files as wall clocks do, so the zero is no accident."""
    result = replay(read_log(path_of(name)), make_clock=Deaf)
    between = (
        len(result.by_wall_clock.inverted) > result.diagnosis.within
    )  # inversions within a process need no message
    assert bool(result.by_timestamp.inverted) == between


def test_the_malformed_log_is_refused() -> None:
    """The error for a log in which a clock lacks its own entry has the line of that event."""
    with pytest.raises(LogError, match="the clock of an event of .* names only") as refusal:
        read_log(path_of(MALFORMED))
    assert refusal.value.line == 1001


def test_receives_may_precede_their_sends() -> None:
    """In chord.log 274 of 541 receives are above their sends, and the causal order is still complete."""
    recording = read_log(path_of("vector-clocks/chord.log"))
    received = {edge.effect: edge.cause for edge in recording.edges if edge.is_message}
    assert (len(received), sum(cause > effect for effect, cause in received.items())) == (541, 274)


def test_a_server_that_is_dated_before_its_client_is_named() -> None:
    """In skew.json the server is 65 ms before its client: serviceb is behind, or servicea ahead."""
    suspects = replay(read_log(path_of("spans/skew.json"))).diagnosis.suspects
    assert [(suspect.process, suspect.ahead) for suspect in suspects] == [("serviceb", False), ("servicea", True)]
    assert {(suspect.at_least_us, suspect.at_most_us) for suspect in suspects} == {(65_441, 66_403)}
    assert not any(suspect.only_responses for suspect in suspects)


def test_all_files_at_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The command reports every file, writes all sound events by timestamp, and exits with 2 for the malformed file."""
    paths = [str(path_of(name)) for name in [*(expected.name for expected in SOUND), MALFORMED]]
    output = tmp_path / "merged.jsonl"
    assert command.run(_parser("replay").parse_args(["replay", "--json", "--output", str(output), *paths])) == 2
    document: dict[str, Any] = json.loads(capsys.readouterr().out)
    assert [result["by_timestamp"]["inverted"] for result in document["files"]] == [0] * len(SOUND)
    assert [(refused["file"], refused["line"]) for refused in document["malformed"]] == [(paths[-1], 1001)]
    timestamps = [json.loads(line)["timestamp"] for line in output.read_text().splitlines()]
    assert len(timestamps) == sum(expected.events for expected in SOUND)
    assert timestamps == sorted(set(timestamps))
