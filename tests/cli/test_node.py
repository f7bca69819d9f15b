"""``flocktime node`` as a process: joining, signals, its files, epochs, wrong usage."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from flocktime.cli._shared.tcp import parse_address
from flocktime.cli.main import main
from flocktime.cli.node.loop import Node
from flocktime.cli.node.output import Output
from flocktime.cli.status import ask
from flocktime.flock import Flock, new_key
from tests.backends import needs_compiled_backend
from tests.cli.node_processes import PATIENCE_S, ROUND, node
from tests.flock.flocks import flocks, introduce, together
from tests.interpreters import Python, environment, hangups, run_python
from tests.waiting import until

pytestmark = [pytest.mark.processes, needs_compiled_backend]

KEY, OTHER = new_key(1), new_key(2)
STOPPING = [signal.SIGINT, signal.SIGTERM, *([signal.SIGHUP] if hasattr(signal, "SIGHUP") else [])]


def run_node(*arguments: str, env: dict[str, str] | None = None) -> tuple[int, str, str]:
    """Run a node that ends by itself. Returns its exit code and output."""
    done = run_python("-P", "-m", "flocktime", "node", *arguments, check=False, env=environment(**(env or {})))
    return done.returncode, done.stdout, done.stderr


def replace_file(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Change a file in one step. Otherwise a node may read it while it is empty, or before it has its mode."""
    new = path.with_suffix(".new")
    new.write_bytes(content)
    new.chmod(mode)
    new.replace(path)


def test_a_node_joins_by_its_key(tmp_path: Path) -> None:
    """With addresses and the key it is synchronised and counts as a peer; SIGTERM ends it with 0."""
    path = tmp_path / "keys"
    path.write_text(KEY)
    path.chmod(0o600)
    with flocks(4, key=KEY) as members:
        peers = [argument for member in members for argument in ("--peer", str(member.address))]
        with node(*peers, "--key-file", str(path), "--name", "standing", "--anchor", "never") as standing:
            assert standing.started["name"] == "standing"
            standing.wait_state("synchronised")
            until(lambda: any(peer.state == "synchronised" for peer in members[0].status().peers))
            began_s = time.monotonic()
            assert standing.stop(signal.SIGTERM) == (0, "")
            assert time.monotonic() - began_s < PATIENCE_S / 4
            standing.wait(lambda event: event["event"] == "stopped")


def test_without_steering() -> None:
    """With ``--no-steer`` its state is "monitoring", also when all others agree."""
    with flocks(3) as members:
        peers = [argument for member in members for argument in ("--peer", str(member.address))]
        with node(*peers, "--no-steer", "--status", "0") as monitor:
            monitor.wait_state("monitoring")
            where = parse_address(monitor.status_address)
            until(lambda: ask(where)[1].voters == 3)
            assert not ask(where)[1].steering


@pytest.mark.parametrize("number", STOPPING)
def test_signals_stop_a_node(number: signal.Signals) -> None:
    """The last line names the signal; the exit code is 0 and standard error is empty."""
    with hangups(ignored=False), node("--name", "alone") as alone:
        assert "no peers" in alone.wait_note("")
        code, errors = alone.stop(number)
        assert (code, errors) == (0, "")
        alone.wait(lambda event: event["event"] == "stopped" and number.name in event["message"])


@pytest.mark.skipif(not hasattr(signal, "SIGHUP"), reason="this system has no such signal")
def test_nohup() -> None:
    """A node that was started with SIGHUP ignored continues when its terminal is closed."""
    with hangups(ignored=True), node() as alone:
        alone.process.send_signal(signal.SIGHUP)
        code, _ = alone.stop(signal.SIGTERM)
        assert code == 0
        alone.wait(lambda event: event["event"] == "stopped" and "SIGTERM" in event["message"])


def test_a_second_signal_kills() -> None:
    """A node that hangs while it stops, for example because its output is not read, is killed by a second signal."""
    with Python("-P", "-c", STUCK, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "listening\n"
        process.send_signal(signal.SIGTERM)
        assert process.stdout.readline() == "stopping\n"
        process.send_signal(signal.SIGINT)
        assert process.wait(PATIENCE_S) == -signal.SIGINT


#: A node that hangs while it stops.
STUCK = """
import threading
from flocktime.cli.node.output import JsonOutput
from flocktime.cli.main import main

def hang(self, reason):
    print("stopping", flush=True)
    threading.Event().wait()

JsonOutput.started = lambda self, flock, status: print("listening", flush=True)
JsonOutput.note = lambda self, message: None
JsonOutput.changed = lambda self, change, status: None
JsonOutput.stopped = hang
main(["node", "--json", "--listen", "127.0.0.1:0"])
"""


def test_text_output() -> None:
    """Without a terminal there is a line with the time for each change."""
    command = ["-P", "-m", "flocktime", "node", "--listen", "127.0.0.1:0", "--name", "plain"]
    with Python(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        first = process.stdout.readline()
        assert "Z plain listens on 127.0.0.1:" in first
        assert process.stdout.readline().endswith("Z alone\n")
        process.send_signal(signal.SIGINT)
        assert process.wait(PATIENCE_S) == 0
        assert process.stdout.read().splitlines()[-1].endswith("Z stopped by SIGINT")
        assert process.stderr.read() == "flocktime node: no peers: waiting until other members ask this one\n"


def test_peers_file(tmp_path: Path) -> None:
    """It is read again when it changes; an invalid one is reported and changes nothing."""
    path = tmp_path / "peers"
    path.write_text("# none yet\n")
    with flocks(4) as members:
        introduce(members)
        with node("--peers-file", str(path), "--status", "0", "--anchor", "never") as standing:
            where = parse_address(standing.status_address)
            replace_file(path, "".join(f"{member.address}\n" for member in members).encode())
            assert "4 peers" in standing.wait_note("peers read from")
            standing.wait_state("synchronised")
            replace_file(path, b"nowhere\n")
            assert "nowhere" in standing.wait_note("peers not updated")
            path.unlink()
            replace_file(path, b"\xff" * 3)
            assert "not UTF-8 text" in standing.wait_note("peers not updated")
            assert len(ask(where)[1].peers) == 4


def test_keys_change_without_a_restart(tmp_path: Path) -> None:
    """A key file is read again when it changes; one that all users can read is reported and changes nothing."""
    path = tmp_path / "keys"
    path.write_text(KEY)
    path.chmod(0o600)
    with flocks(4, key=[KEY, OTHER]) as members:
        together(members)
        peers = [argument for member in members for argument in ("--peer", str(member.address))]
        with node(*peers, "--key-file", str(path), "--anchor", "never", "--status", "0") as standing:
            where = parse_address(standing.status_address)
            standing.wait_state("synchronised")
            _, before = ask(where)
            replace_file(path, f"{OTHER}\n{KEY}\n".encode())
            assert standing.wait_note("keys read from").endswith("(ids 2, 1; the first signs)")
            until(lambda: ask(where)[1].voters == 4)
            for member in members:
                member.rotate(OTHER)
            replace_file(path, f"{new_key(3)}\n".encode(), 0o644)
            assert "0644" in standing.wait_note("keys not updated")
            samples = ask(where)[1].counters["samples"]
            until(lambda: ask(where)[1].counters["samples"] > samples)  # the members accept only the second key now
            _, after = ask(where)
            assert (after.counters["unknown_key"], after.counters["forged"]) == (0, 0)
            # It never left the flock, unless a busy machine has paused the members for whole rounds.
            missed = after.counters["rounds_without_quorum"] - before.counters["rounds_without_quorum"]
            first = next(i for i, event in enumerate(standing.seen) if event.get("state") == "synchronised")
            changes = [event for event in standing.seen[first + 1 :] if "state" in event]
            assert not changes or missed > 0 or before.state != "synchronised"
            assert (after.node, after.origin) == (before.node, before.origin)  # it was not started again
            path.chmod(0o600)  # the content is the same
            standing.wait_note("keys read from")


def test_advancing_the_epoch() -> None:
    """``--advance-epoch`` begins the epoch after ``--epoch`` once there is a quorum, and all members follow."""
    with flocks(4, key=KEY) as members:
        together(members)
        peers = [argument for member in members for argument in ("--peer", str(member.address))]
        arguments = ["--epoch", "4", "--advance-epoch", "drill", "--anchor", "never", "--key-env", "CLUSTER_KEY"]
        with node(*peers, *arguments, env={"CLUSTER_KEY": KEY}) as operator:
            note = operator.wait_note("epoch 5 begins")
            assert note.endswith(": drill")
            until(lambda: all(member.clock.epoch == 5 for member in members))


def test_waiting_for_a_quorum_is_reported() -> None:
    """A node that cannot begin the epoch says so after 20 seconds, and then once a minute."""
    notes: list[str] = []

    class Notes(Output):
        def note(self, message: str) -> None:
            notes.append(message)

    with Flock("127.0.0.1:0") as flock:
        node = Node(flock, Notes(), new_epoch="drill")
        counts = []
        for _ in range(150):
            assert node._check()
            counts.append(len(notes))
    assert [counts.index(count) for count in (1, 2, 3)] == [19, 79, 139]
    assert set(notes) == {"waiting for a quorum to begin the new epoch: alone, 0 voted"}


def test_names_that_cannot_be_resolved_are_reported_at_once() -> None:
    """The first check after the attempt reports the peer, and later ones do not repeat it."""
    notes: list[str] = []

    class Notes(Output):
        def note(self, message: str) -> None:
            notes.append(message)

    with Flock("127.0.0.1:0", ["a..b:7700"]) as flock:
        until(lambda: flock.status().resolve_errors)
        node = Node(flock, Notes())
        assert node._check()
        assert node._check()
    (note,) = notes
    assert note.startswith("cannot resolve a..b:7700: ")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--listen", "nowhere"], "the form is HOST:PORT"),
        (["--listen", "7700"], "for all addresses of this host: 0.0.0.0:7700"),
        (["--listen", ":7700"], "for all addresses of this host: 0.0.0.0:7700"),
        (["--listen", "127.0.0.1:0", "--peers", "127.0.0.1:1"], "unrecognized arguments: --peers"),
        (["--listen", "127.0.0.1:0", "--peer", "nowhere"], "nowhere"),
        (["--listen", "127.0.0.1:0", "--peers-file", "/nowhere/peers"], "/nowhere/peers: No such file"),
        (["--listen", "127.0.0.1:0", "--key-file", "/nowhere/key"], "/nowhere/key: No such file"),
        (["--listen", "127.0.0.1:0", "--key-env", "NOWHERE"], "NOWHERE"),
        (["--listen", "127.0.0.1:0", "--round", "0"], "--round"),
        (["--listen", "127.0.0.1:0", "--status", "a b"], "--status"),
        (["--listen", "127.0.0.1:0", "--epoch", "70000"], "65535"),
        (["--listen", "127.0.0.1:0", "--name", ""], "argument --name: must not be empty"),
        (["--listen", "127.0.0.1:0", "--name", "\udcff"], r"argument --name: must be UTF-8, got '\udcff'"),
        (["--listen", "\udcff:0"], r"argument --listen: must be UTF-8, got '\udcff:0'"),
        (["--listen", "127.0.0.1:0", "--peer", "\udcff:1"], r"argument --peer: must be UTF-8, got '\udcff:1'"),
        (["--listen", "127.0.0.1:0", "--advance-epoch", " "], "argument --advance-epoch: must not be empty"),
        (["--listen", "127.0.0.1:0", "--advance-epoch", "\udcff"], "argument --advance-epoch: must be UTF-8"),
        (["--listen", "127.0.0.1:0", "--status", "a..b:1"], "argument --status: not a host name: 'a..b'"),
        (["--listen", "127.0.0.1:0", "--page", ""], "argument --page: must not be empty"),
        (["--listen", "127.0.0.1:0", "--page", "page", "--no-steer"], "--no-steer cannot be given with --page"),
        ([], "--listen"),
    ],
)
def test_wrong_usage(arguments: list[str], message: str) -> None:
    """The last line names the mistake; the exit code is 2 and standard output is empty."""
    code, output, errors = run_node(*arguments)
    assert (code, output) == (2, "")
    assert message in errors.splitlines()[-1]
    assert "Traceback" not in errors


def test_addresses_in_use() -> None:
    """The address of the member or of its status is named, with exit code 2."""
    with Flock("127.0.0.1:0") as flock:
        code, _, errors = run_node("--listen", str(flock.address))
        assert (code, f"cannot listen on {flock.address}" in errors) == (2, True)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        where = f"127.0.0.1:{taken.getsockname()[1]}"
        code, _, errors = run_node("--listen", "127.0.0.1:0", "--status", where)
        assert code == 2
        assert errors == f"flocktime node: --status {where}: Address already in use\n"


def test_warnings_at_the_start() -> None:
    """A node without peers or with an open status address says so."""
    with node("--listen", "0.0.0.0:0", "--no-key", "--status", "0.0.0.0:0") as open_to_all:
        assert "no peers" in open_to_all.wait_note("")
        assert "not protected" in open_to_all.wait_note("")


@pytest.mark.parametrize("listen", ["0.0.0.0:0", "[::]:0"])
def test_a_node_beyond_loopback_needs_a_key(listen: str, tmp_path: Path) -> None:
    """The error names the options of the command, and leaves no host page behind."""
    code, _, errors = run_node("--listen", listen, "--page", str(tmp_path / "page"))
    assert code == 2
    assert "--key-file" in errors and "--no-key" in errors
    assert not list(tmp_path.iterdir())


def test_json_lines_are_json(capfd: pytest.CaptureFixture[str]) -> None:
    """Every line is an object with an event and a time."""
    with node() as alone:
        alone.stop(signal.SIGINT)
        alone.wait(lambda event: event["event"] == "stopped")
        assert all(json.dumps(event) and event["time_us"] > 1e15 for event in alone.seen)
        assert alone.seen[0]["event"] == "started"


def test_the_help_warns_about_the_status_address(capsys: pytest.CaptureFixture[str]) -> None:
    """It says that the status is not protected."""
    with pytest.raises(SystemExit):
        main(["node", "--help"])
    text = " ".join(capsys.readouterr().out.split())
    assert "NOT PROTECTED" in text
    assert ROUND not in text
