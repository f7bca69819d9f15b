"""The previous release's documented examples run, and its processes work together with those of the current version.

``tests/kafka/test_mixed_collectors.py`` shares a Kafka group between both versions.
"""

# pytest: slow

from __future__ import annotations

import base64
import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from itertools import permutations
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

from flocktime import Clock, Flock, Timestamp
from flocktime.cli.main import main
from flocktime.integrations.headers import extract
from flocktime.order import VersionVector
from flocktime.testing import ManualSource
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page import records
from tests.cli.status_server import server
from tests.compatibility import kafka_job, page_layout, pipelines, scan_job
from tests.compatibility.examples import examples_in, previous_documents, run_examples, without_lines
from tests.compatibility.page_layout import DAY_US, FOLLOW, LEFT, RAISES_LIMIT
from tests.compatibility.record_flocks import AFTER
from tests.compatibility.redis_job import START_MS
from tests.compatibility.releases import PREVIOUS, latest_readings
from tests.compatibility.service import ROUND_S
from tests.compatibility.upgrade_steps import STEPS
from tests.compatibility.versions import Remote, Version, json_output, service, started
from tests.ledger.deployment import Deployment, upgrade
from tests.ledger.servers import Stream
from tests.redis_streams.server import PROGRAM, Server
from tests.repository import ROOT
from tests.tables.storage import in_postgresql, in_sqlite
from tests.waiting import until

pytestmark = pytest.mark.processes

DOCUMENTS = previous_documents()
KEY = (PREVIOUS / "flock.key").read_text().strip()

Start = Callable[[Version], Remote]
in_both_directions = pytest.mark.parametrize(("first", "second"), list(permutations(["previous", "current"])))


@pytest.fixture
def start() -> Iterator[Start]:
    """Starts services, which are killed at the end of the test."""
    with ExitStack() as stack:
        yield lambda version: stack.enter_context(service(version))


@pytest.fixture
def page(tmp_path: Path) -> Iterator[Path]:
    """The path for a host page, whose shared memory is deleted at the end of the test."""
    path = tmp_path / "host.page"
    yield path
    if path.exists() and (memory := records.memory(path)):
        memory.unlink()


def assert_accepts(member: Remote, headers: dict[str, str], sent: str) -> None:
    """The member accepts the flock's header, and merges the timestamp."""
    outcome, is_header_accepted, received = member.call("receive", headers)
    assert (outcome, is_header_accepted) == ("adopted", True)
    assert Timestamp.from_hex(received) > Timestamp.from_hex(sent)


@needs_compiled_backend
@pytest.mark.parametrize("name", DOCUMENTS)
def test_examples(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The examples of a document run, after the changelog's upgrade steps in ``upgrade_steps.py``."""
    text = DOCUMENTS[name]
    for step in STEPS:
        if step.document == name:
            text = text.replace(step.old, step.new)
    examples, today = examples_in(name, text), ROOT / name
    if today.exists() and without_lines(examples) == without_lines(examples_in(name, today.read_text("utf-8"))):
        pytest.skip("tests/docs runs the same examples")
    monkeypatch.chdir(tmp_path)
    run_examples(examples, tmp_path)


def test_the_changelog_has_each_upgrade_step() -> None:
    """An example may need a change only if the newest section of the changelog tells users about it."""
    newest = (ROOT / "CHANGELOG.md").read_text("utf-8").split("\n## ")[1]
    words = " ".join(newest.split())  # A phrase may span two lines.
    assert [step for step in STEPS if not step.phrase or step.phrase not in words] == []
    assert [step for step in STEPS if step.old not in DOCUMENTS[step.document]] == []


def test_formats(tmp_path: Path) -> None:
    """The previous release reads the same values in new files as in its own files."""
    current = tmp_path / "current"
    json_output("current", "tests.compatibility.formats", current)
    readings = json_output("previous", "tests.compatibility.formats", tmp_path / "previous", current)
    assert readings[str(current)] == latest_readings()


@needs_compiled_backend
@in_both_directions
def test_flock(first: Version, second: Version, page: Path, start: Start, tmp_path: Path) -> None:
    """Two members of each version synchronise with a key, and accept each other's headers.

    One member is a node. The other version reads its status, and follows its host page.
    """
    members = [start(version) for version in (first, second, second)]
    skews_s = [0.02, -0.02, 0.01]
    addresses = [member.call("start_flock", f"member-{at}", KEY, skews_s[at]) for at, member in enumerate(members)]
    key_file = tmp_path / "flock.key"
    key_file.touch(0o600)
    key_file.write_text(KEY)
    options = ["--json", "--listen=127.0.0.1:0", "--status=127.0.0.1:0", f"--round={ROUND_S}", f"--page={page}"]
    options += [f"--key-file={key_file}", *(f"--peer={address}" for address in addresses)]
    with started(first, "flocktime", "node", *options, stdout=subprocess.PIPE) as process:
        node = json.loads(process.stdout.readline())
        for member, own in zip(members, addresses, strict=True):
            member.call("set_peers", [node["address"], *(address for address in addresses if address != own)])
        until(lambda: all(member.call("states") == ["synchronised"] * 4 for member in members))

        for client_at, server_at in permutations(range(len(members)), 2):
            assert_accepts(members[server_at], *members[client_at].call("request", f"member-{server_at}"))
            assert_accepts(members[client_at], *members[server_at].call("reply"))

        # A busy machine can make the node unhealthy for a moment, and the command then exits with 1.
        status = until(
            lambda: json_output(second, "flocktime", "status", "--json", node["status_address"]),
            ignoring=[subprocess.CalledProcessError],
        )
        assert (status["name"], status["state"], len(status["peers"])) == (node["name"], "synchronised", 3)

        follower = members[-1]
        follower.call("open_page", page, 0)
        until(lambda: follower.call("discipline") == "synchronised")


@needs_compiled_backend
@in_both_directions
def test_host_page(first: Version, second: Version, page: Path, start: Start) -> None:
    """Both versions issue increasing timestamps of one node. So does a restart after a kill, with a clock that is behind."""
    ahead, behind = start(first), start(second)
    ahead.call("open_page", page, 0.2)
    behind.call("open_page", page, 0)
    issued = [each.call("now") for each in [ahead, behind] * 50]
    for each in ahead, behind:
        each.process.kill()
        each.process.wait()
    records.memory(page).unlink()  # As after a reboot, only the lease in the file remains.
    restarted = start(second)
    restarted.call("open_page", page, -3600)
    issued.append(restarted.call("now"))

    timestamps = [Timestamp.from_hex(each) for each in issued]
    assert timestamps == sorted(set(timestamps))
    assert len({timestamp.node for timestamp in timestamps}) == 1


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
@pytest.mark.parametrize("has_table", [False, True], ids=["results", "follow"])
@in_both_directions
def test_redis_query(first: Version, second: Version, has_table: bool, start: Start, tmp_path: Path) -> None:
    """Both versions write to a stream, and hand over an open window and back. Only the checkpoint has its earlier events."""
    services = {version: start(version) for version in (first, second)}
    values = []
    with Server() as redis, in_sqlite(tmp_path) as database:
        redis.client.xgroup_create("events", "creates the stream", mkstream=True)
        for collector, seconds in (first, [10, 11]), (second, [20, 21]), (first, [30, 31, 100]):
            for step in seconds:
                writer = second if step % 2 else first
                time_ms = START_MS + 1000 * step
                redis.client.execute_command("XSETID", "events", f"{time_ms}-0")
                services[writer].call("push", redis.url, time_ms, {"step": step, "version": writer})
            redis.client.xadd("events", {"json": "bad"})
            if has_table:
                services[collector].call("follow", redis.url, database.url)
            else:
                values += services[collector].call("collect", redis.url)
            redis.client.xtrim("events", 0, approximate=False)
        if has_table:
            values = [value for _, value in database.rows()]
            assert database.counts() == [(10, 0, 3)]
    assert values == [{"steps": [10, 11, 20, 21, 30, 31], "versions": 2, "median": 20.5}]


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
@in_both_directions
def test_redis_checkpoint_with_classes(first: Version, second: Version, start: Start) -> None:
    """A checkpoint with tuple keys, ``Ordered`` tuples and version vectors loads in the other version."""
    with Server() as redis:
        for version, steps in (first, [10, 11]), (second, [20, 21, 100]):
            for step in steps:
                time_ms = START_MS + 1000 * step
                fields = {"flocktime": str(Timestamp(1000 * time_ms)), "json": json.dumps({"step": step})}
                redis.client.xadd("events", fields, id=f"{time_ms}-0")
            redis.client.xadd("events", {"json": "bad"})
            panes = start(version).call("collect_order", redis.url)
            redis.client.xtrim("events", 0, approximate=False)
    assert panes == [
        ["('shop', 0)", [10, 20], "VersionVector({'steps': 10})"],
        ["('shop', 1)", [11, 21], "VersionVector({'steps': 11})"],
    ]


@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
@pytest.mark.parametrize("has_table", [False, True], ids=["results", "follow"])
@in_both_directions
def test_redis_scan(first: Version, second: Version, has_table: bool, start: Start, tmp_path: Path) -> None:
    """One version continues each kind of state that the other version has saved, and hands the states back."""
    events = [event for event in scan_job.BEFORE + scan_job.AFTER if event["cents"] is not None]
    turns = (first, range(42)), (second, range(42, 70)), (first, range(70, 501))
    outputs = []
    with Server() as redis, in_sqlite(tmp_path) as database:
        for version, seconds in turns:
            pipelines.send(redis.client, [event for event in events + scan_job.CLOSING if event["arrival"] in seconds])
            redis.client.xadd("events", {"json": "bad"})
            if has_table:
                start(version).call("follow_scan", redis.url, database.url)
            else:
                outputs += start(version).call("collect_scan", redis.url)
            redis.client.xtrim("events", 0, approximate=False)
        if has_table:
            outputs = [(json.loads(key), value) for key, value in database.rows()]
    assert scan_job.outputs_in(outputs) == scan_job.plain_loop(events)


@pytest.fixture
def on_redis(postgres: str, tmp_path: Path, rng: Random) -> Iterator[Deployment]:
    if PROGRAM is None:
        pytest.skip("redis-server is not installed")
    with (
        Server() as redis,
        in_postgresql(postgres) as database,
        Deployment(Stream(redis), database, tmp_path, rng) as deployment,
    ):
        yield deployment


@pytest.mark.parametrize("may_create_tables", [True, False])
def test_an_upgrade_loses_no_event(on_redis: Deployment, may_create_tables: bool) -> None:
    """Each event is counted or kept, also if a migration has created the tables."""
    upgrade(on_redis, may_create_tables=may_create_tables)


def test_a_table_whose_progress_was_deleted(on_redis: Deployment) -> None:
    """The previous release continues the open windows whose old rows the current version has taken over."""
    collector = on_redis.start()
    on_redis.send()
    on_redis.catch_up()
    on_redis.end(collector)
    on_redis.database.sql("UPDATE results SET revision = revision + 100")
    on_redis.database.sql("DELETE FROM flocktime_progress; DELETE FROM flocktime_checkpoints")
    collector = on_redis.start()
    on_redis.catch_up()
    on_redis.end(collector)
    on_redis.start("previous")
    on_redis.send()
    on_redis.check_ledger()


def test_recorded_status(capsys: pytest.CaptureFixture[str]) -> None:
    """``flocktime status`` understands a node, and calls it healthy."""
    with server((PREVIOUS / "status.json").read_bytes()) as address:
        assert main(["status", address]) == 0, capsys.readouterr().err


def test_recorded_packets() -> None:
    """A member accepts packets, signed and not, and reads their timestamps. Those of strangers are never trusted.

    ``rust/flock/tests/packets/stored.rs`` compares all fields.
    """
    packets = [bytes.fromhex(line) for line in (PREVIOUS / "packets.txt").read_text().split()]
    with Flock(name="one", key=KEY) as signed, Flock(name="two") as unsigned:
        for packet in packets:
            flock = signed if any(packet[6:8]) else unsigned
            header = base64.urlsafe_b64encode(packet)
            assert flock.accept_header(header) == (Timestamp.from_bytes(packet[136:152]), False)


@pytest.mark.parametrize("name", ["step.txt", "setback.txt"])
def test_recorded_packets_around_a_step(name: str) -> None:
    """A member accepts the longer packets that announce a step. ``stored.rs`` compares their fields."""
    packets = [bytes.fromhex(line) for line in (PREVIOUS / name).read_text().splitlines()[1:]]
    assert {len(packet) for packet in packets} == {168, 184}
    with Flock(name="one", key=KEY) as flock:
        for packet in packets:
            header = base64.urlsafe_b64encode(packet).rstrip(b"=")
            assert flock.accept_header(header) == (Timestamp.from_bytes(packet[136:152]), False)


def test_recorded_headers() -> None:
    """The headers of a message are accepted."""
    headers = json.loads((PREVIOUS / "headers.json").read_text())
    sent = Timestamp.from_hex(headers["flocktime"])
    received = extract(Clock(source=ManualSource(start_us=sent.physical_us)), headers)
    assert (received.outcome, received.remote) == ("adopted", sent)
    assert received.timestamp > sent
    assert VersionVector.from_header(headers["flocktime-after"]) == VersionVector(AFTER)
    with Flock(name="stock", key=KEY) as flock:
        timestamp, trusted = flock.accept_header(headers["flocktime-flock"])
    assert (timestamp.node, trusted) == (sent.node, False)


@needs_compiled_backend
@pytest.mark.parametrize(
    ("flags", "limit", "expected"),
    [
        pytest.param(FOLLOW, DAY_US, ("synchronised", False), id="ordinary limit"),
        pytest.param(FOLLOW, DAY_US | RAISES_LIMIT, ("synchronised", True), id="raised limit"),
        pytest.param(FOLLOW, 1_000_000 | RAISES_LIMIT, ("synchronised", False), id="beyond a raised limit"),
        pytest.param(FOLLOW | LEFT, DAY_US | RAISES_LIMIT, ("detached", True), id="the publisher has left"),
    ],
)
def test_steering_records(flags: int, limit: int, expected: tuple[str, bool]) -> None:
    """A clock understands the flags and the drift limit that the previous release publishes on a host page."""
    assert page_layout.read_steering(flags, limit) == expected


@needs_compiled_backend
def test_readings_of_the_os_clock() -> None:
    """A clock writes its readings of the OS clock where the previous release expects them on a host page."""
    assert page_layout.watch_after_a_step() == ["now", "lead of the stepped clock", "now", "none", "none"]
    assert page_layout.watch_with_a_flock() == ["now", "none", "none", "now", "lead"]


class EndsWithInvalidMessage(kafka_job.Broker):
    """The invalid message advances the log clock, although it has no record."""

    def consume(self, count: int, timeout: float) -> list[SimpleNamespace]:
        messages = super().consume(count, timeout)
        if messages:
            messages[-1].value = lambda: b"not JSON"
        return messages


def test_the_clock_in_a_kafka_commit() -> None:
    """The log clock has the place in the metadata at which the previous release reads it."""
    broker = EndsWithInvalidMessage(end=6)
    with kafka_job.running(broker, aside=id) as results, suppress(kafka_job.Drained):
        list(results)
    assert broker.commit["offset"] == 6
    assert broker.commit["metadata"].split()[3:6] == ["1772366500000", "0", "-1"]
