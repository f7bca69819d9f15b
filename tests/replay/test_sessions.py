"""Each session of a browser or phone has its own clock. A server has one clock for all sessions."""

# pytest: slow

from __future__ import annotations

import json
from random import Random
from typing import TYPE_CHECKING

import pytest

from flocktime.replay import find_correction, read_log
from tests.replay.scenes import CLIENT, SERVER, Process, Scene

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(autouse=True)
def _as_large_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Small files with sessions would go to the fallback, and ``Scene.corrected`` would compare that reader with itself."""
    monkeypatch.setattr("flocktime.replay._formats._otlp_lines.SMALL", 0)


def visits(offsets_ms: list[float], resource: dict[str, str], *, on_resource: bool = False, seed: int = 1) -> Scene:
    """Each session calls ``api``, which calls ``stock``. Both servers report no host, and copy the session id."""
    scene = Scene(seed)
    for number in range(6 * len(offsets_ms)):
        session, at = number % len(offsets_ms), number * 700.123
        tags = {"session.id": f"s{session}"}
        web = Process("web", offsets_ms[session], resource | tags if on_resource else resource)
        there, back = (scene.random.uniform(15, 25) for _ in range(2))
        fetch = scene.span(web, None, CLIENT, at - there, at + 9 + back, None if on_resource else tags)
        served = scene.span(Process("api"), fetch, SERVER, at, at + 9, tags)
        call = scene.span(Process("api"), served, CLIENT, at + 1, at + 8, tags)
        scene.span(Process("stock"), call, SERVER, at + 2, at + 7, tags)
    scene.random.shuffle(scene.rows)
    return scene


@pytest.mark.parametrize("reference", ["api", None])
@pytest.mark.parametrize("seed", range(12))
def test_only_wrong_sessions_move(tmp_path: Path, seed: int, reference: str | None) -> None:
    """Wrong sessions end near their true times, wherever their id is and however the lines are ordered."""
    random = Random(seed)
    offsets = [random.choice([-1, 0, 1]) * 10 ** random.uniform(2.3, 7) for _ in range(random.randint(2, 9))]
    resource = random.choice([{}, {"telemetry.sdk.language": "webjs"}, {"host.name": "localhost"}])
    scene = visits(offsets, resource, on_resource=seed % 2 == 0, seed=seed)
    correction, errors = scene.corrected(tmp_path, reference)
    assert len(correction.names) == len(offsets) + 2
    for (process, _), error in zip(scene.rows, errors, strict=True):
        assert abs(error) <= (10 if process.ahead_ms else 0)


@pytest.mark.parametrize("attribute", ["host.name", "k8s.node.name", "host.id", "telemetry.sdk.language"])
def test_a_client_on_a_server_has_one_clock(tmp_path: Path, attribute: str) -> None:
    """A host or a server's SDK takes precedence over sessions."""
    correction, _ = visits([0, 0, 0], {attribute: "python"}).corrected(tmp_path)
    assert sorted(correction.names.values()) == ["api", "stock", "web"]


def calls_to_one_server(server_ms: float, offsets_ms: list[float], random: Random) -> Scene:
    """Each session makes one to eight calls."""
    scene = Scene()
    for number, offset in enumerate(offsets_ms):
        web = Process("web", offset, {"session.id": f"s{number}"})
        for call in range(random.randint(1, 8)):
            scene.call(web, Process("api", server_ms), None, number * 100.1 + call * 3000.3, way_ms=20)
    return scene


@pytest.mark.parametrize("seed", range(30))
def test_sessions_that_disagree_do_not_outvote_a_server(tmp_path: Path, seed: int) -> None:
    """The server is the only right clock, and there is no reference."""
    random = Random(seed)
    offsets = random.sample([-62_000.0, -9_000, -900, 600, 4_000, 47_000], random.randint(2, 5))
    correction, _ = calls_to_one_server(0, offsets, random).corrected(tmp_path)
    assert "api" not in correction.offsets.moves


@pytest.mark.parametrize("count", [2, 3, 10])
def test_sessions_that_agree_correct_a_server(tmp_path: Path, count: int) -> None:
    """Independent devices do not share an error by chance."""
    correction, _ = calls_to_one_server(900, [0.0] * count, Random(0)).corrected(tmp_path)
    assert list(correction.offsets.moves) == ["api"]


def test_a_single_session_keeps_the_name_of_its_service(tmp_path: Path) -> None:
    """There is nothing to tell apart."""
    correction, _ = visits([900], {}).corrected(tmp_path, "api")
    assert list(correction.offsets.moves) == ["web"]


def test_sessions_beyond_the_limit_share_a_clock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The recording is still accepted, and no right clock moves."""
    for module in ("_sessions", "_origins"):
        monkeypatch.setattr(f"flocktime.replay.{module}.MAX_PROCESSES", 5)
    correction, _ = visits([900, -700, 0, 5000, 0], {}).corrected(tmp_path, "api")
    assert sorted(correction.offsets.moves) == ["web@s0", "web@s1"]
    assert correction.report()[-1].startswith("3 session(s) share the clock of their service")


def test_sessions_in_zipkin(tmp_path: Path) -> None:
    """``replay`` finds the same processes as ``deskew``, and a second correction changes nothing."""
    spans = [
        {
            "traceId": span["traceId"],
            "id": span["spanId"],
            "parentId": span["parentSpanId"],
            "kind": "CLIENT" if span["kind"] == CLIENT else "SERVER",
            "timestamp": int(span["startTimeUnixNano"]) // 1000,
            "duration": (int(span["endTimeUnixNano"]) - int(span["startTimeUnixNano"])) // 1000,
            "localEndpoint": {"serviceName": process.service},
            "tags": process.resource,
        }
        for process, span in visits([0, 900], {}, on_resource=True).rows
    ]
    path = tmp_path / "zipkin.json"
    path.write_text(json.dumps(spans))
    assert sorted(read_log(path).processes) == ["api", "stock", "web@s0", "web@s1"]
    corrected = find_correction([path]).corrected(path.read_bytes())
    assert corrected.count(b"flocktime.moved_by_us") == 6
    path.write_bytes(corrected)
    assert find_correction([path]).corrected(corrected) == corrected
