"""``flocktime status``: answers of nodes, and of servers that are not nodes."""

from __future__ import annotations

import argparse
import errno
import io
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import pytest

from flocktime.cli import status as command
from flocktime.cli._shared.tcp import Address, parse_address
from flocktime.cli.main import main
from flocktime.cli.node.server import StatusServer
from flocktime.cli.status import InvalidStatus, Unreachable, ask, parse_status
from flocktime.flock import Flock, ReferenceStatus
from flocktime.flock._page_files import Report, write_report
from tests.cli.status_server import server
from tests.cli.statuses import FULL
from tests.flock.flocks import TIMEOUT_S, flocks, together
from tests.flock.virtual_time import virtual_time_fixture  # noqa: F401
from tests.interpreters import Python, environment


@pytest.fixture(autouse=True)
def _needs_rich() -> None:
    """A skip of the whole module would also skip the modules that import ``server``."""
    pytest.importorskip("rich")


@contextmanager
def raw_server(sent: bytes) -> Iterator[str]:
    """A TCP server that sends these bytes to its first client."""
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def talk() -> None:
            with listening.accept()[0] as connection:
                connection.recv(65_536)
                with suppress(ConnectionError):  # the client does not read all of it
                    connection.sendall(sent)
                    connection.shutdown(socket.SHUT_WR)
                    connection.recv(1)

        thread = threading.Thread(target=talk)
        thread.start()
        yield f"127.0.0.1:{listening.getsockname()[1]}"
        thread.join()


@pytest.mark.usefixtures("virtual_time")
def test_exit_codes(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """0 for a synchronised node, 1 for any other, 2 without an answer."""
    monkeypatch.setattr("flocktime.cli.node.server.TIMEOUT_S", TIMEOUT_S)
    with flocks(4) as members:
        together(members)
        node = StatusServer(Address("127.0.0.1", 0), members[0])
        assert main(["status", str(node.address)]) == 0
        output = capsys.readouterr().out
        assert re.search(r"^state +synchronised", output, re.MULTILINE)
        assert str(members[1].address) in output
        assert main(["status", str(node.address.port), "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["state"] == "synchronised"
        node.close()
        assert main(["status", str(node.address)]) == 2
        assert f"{node.address} cannot be reached: Connection refused. No node" in capsys.readouterr().err
    with Flock("127.0.0.1:0") as alone:
        node = StatusServer(Address("127.0.0.1", 0), alone)
        assert main(["status", str(node.address), "--json"]) == 1
        node.close()


@pytest.mark.parametrize("arguments", [["nowhere:x"], ["7701", "--nonsense"]])
def test_wrong_usage(arguments: list[str]) -> None:
    """The exit code is not that of a node that cannot be reached."""
    with pytest.raises(SystemExit) as stopped:
        main(["status", *arguments])
    assert stopped.value.code == 3


@pytest.mark.parametrize("error", [socket.gaierror(-3, "no name server"), OSError(errno.EMFILE, "too many open files")])
def test_faults_on_this_side(
    error: OSError, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """If no connection can be tried, the exit code does not blame the node."""

    def fail(*_: object) -> None:
        raise error

    monkeypatch.setattr(socket, "create_connection", fail)
    assert main(["status", "7701"]) == 3
    assert str(error.strerror) in capsys.readouterr().err


def test_without_rich(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code says nothing about the node, and the message names the missing package."""
    monkeypatch.setitem(sys.modules, "rich", None)
    assert main(["status", "7701"]) == 3
    assert "needs rich" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("code", "changed"),
    [
        (0, {}),
        (0, {"quorum": False, "voters": 1}),
        (0, {"offset_us": -500_001.0, "max_drift_us": 1e6}),
        *[(1, {name: value}) for name, value in (("offset_us", -500_001.0), ("offset_us", None), ("voters", 0))],
        *[(1, {name: value}) for name, value in (("suspects_itself", True), ("state", "degraded"))],
    ],
)
def test_exit_codes_of_a_monitoring_node(code: int, changed: dict[str, Any]) -> None:
    """0 while the voters do not contradict its own clock; such a node is never synchronised."""
    watching: dict[str, Any] = {"state": "monitoring", "suspects_itself": False, **changed}
    with server(json.dumps(replace(FULL, **watching).as_dict()).encode()) as where:
        assert main(["status", where, "--json"]) == code


@pytest.mark.parametrize("reference_us", [-2e6, 2e6])
@pytest.mark.parametrize(("flags", "code"), [([], 0), (["--max-distance=2"], 0), (["--max-distance=1.9"], 1)])
def test_the_distance_from_the_reference(
    reference_us: float, flags: list[str], code: int, capsys: pytest.CaptureFixture[str]
) -> None:
    """It is always a warning. It fails the command only on request, because all members would fail their health checks."""
    far = replace(FULL, reference_us=reference_us, reference=ReferenceStatus("absent", reference_us, 4, 4, 0))
    with server(json.dumps(far.as_dict()).encode()) as where:
        assert main(["status", where, *flags]) == code
    assert re.search(r"^warning +the flock's time is 2.000 s", capsys.readouterr().out, re.MULTILINE)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "not answer with JSON"),
        (b"\xff\xfe\x00", "not answer with JSON"),
        (b"[" * 100_000, "not answer with JSON"),
        (b"[]", "FlockStatus cannot be of type list"),
        (b"{}", "FlockStatus.state is missing"),
        (b'{"state": 7}', "FlockStatus.state cannot be of type int"),
        (b"x" * (command.MAX_BYTES + 2), "which is not a status"),
    ],
    ids=["nothing", "binary", "deep", "list", "empty", "number", "long"],
)
def test_other_content(content: bytes, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Content that is not a status gives exit code 3 and the reason."""
    with server(content) as where:
        assert main(["status", where]) == 3
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    ("sent", "message"),
    [
        (
            b"\x1b[2J\x1b]0;evil\x07\xff\r\n\r\n",
            r"not the status address of a node; it answers: \x1b[2J\x1b]0;evil\x07ÿ",
        ),
        (b"SSH-2.0-OpenSSH_9.6\r\n", "not the status address of a node; it answers: SSH-2.0-OpenSSH_9.6"),
        (b"x" * 70_000, "not the status address of a node; it answers: got more than 65536 bytes"),
        (
            b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 200,
            "not the status address of a node; it answers: got more than 100 headers",
        ),
        (b"", "cannot be reached: Remote end closed connection"),
    ],
    ids=["escapes", "another protocol", "a long line", "many headers", "nothing"],
)
@pytest.mark.parametrize("json_form", [[], ["--json"]], ids=["table", "json"])
def test_other_protocols(sent: bytes, message: str, json_form: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """They give exit code 3 and a short line without control characters; a closed connection gives 2."""
    with raw_server(sent) as where:
        assert main(["status", where, *json_form]) == (3 if sent else 2)
    error = capsys.readouterr().err
    assert message in error
    assert len(error) < 200
    assert error[:-1].isprintable()


def test_a_silent_node_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """A node whose kernel accepts the connection, but whose process hangs, is unreachable."""
    monkeypatch.setattr(command, "TIMEOUT_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(Unreachable, match="timed out"):
        ask(Address(*silent.getsockname()))


def test_another_http_status(capsys: pytest.CaptureFixture[str]) -> None:
    """A web server without this path is reported with its status code."""
    with server(b"not here", 404) as where:
        assert main(["status", where]) == 3
    assert "it answers with HTTP status 404" in capsys.readouterr().err


def test_status_to_json_and_back() -> None:
    """The status is the same; unknown fields are ignored, and missing ones get their default."""
    plain = json.loads(json.dumps(FULL.as_dict()))
    assert parse_status({**plain, "later": 7}) == FULL
    del plain["peers"]
    assert parse_status(plain).peers == ()


@pytest.mark.parametrize("name", [field.name for field in fields(FULL)])
@pytest.mark.parametrize("wrong", [object(), [7], {"a": "b"}, -(1 << 70)], ids=["object", "list", "dict", "huge"])
def test_every_field_is_checked(name: str, wrong: object) -> None:
    """A value of another type is refused."""
    fits_anything = {"io"} if isinstance(wrong, dict) else set()
    if name in fits_anything:
        return
    with pytest.raises(InvalidStatus, match=r"FlockStatus|PeerStatus|UtcEstimate|ReferenceStatus|JointStep"):
        parse_status({**json.loads(json.dumps(FULL.as_dict())), name: wrong})


def test_answers_cannot_control_the_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    """Control characters in names are escaped, and markup is printed as it is."""
    plain = FULL.as_dict()
    plain["name"] = plain["peers"][0]["name"] = "\x1b[2J\x07[red]evil[/red]\u202e"
    with server(json.dumps(plain).encode()) as where:
        assert main(["status", where]) == 0
    output = capsys.readouterr().out
    assert r"\x1b[2J\x07[red]evil[/red]\u202e" in output
    assert not {"\x1b", "\x07", "\u202e"} & set(output)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("7701", ("127.0.0.1", 7701)),
        (":7701", ("127.0.0.1", 7701)),
        ("host:1", ("host", 1)),
        ("[::1]:80", ("::1", 80)),
        ("0.0.0.0:0", ("0.0.0.0", 0)),
        ("host.example.:1", ("host.example.", 1)),
        (f"{'x' * 63}:1", ("x" * 63, 1)),
        ("büro.example:1", ("büro.example", 1)),
        ("http://localhost:7701", ("localhost", 7701)),
        ("HTTP://[::1]:7701/", ("::1", 7701)),
        ("http://host:7701/status?since=5", ("host", 7701)),
        ("http://host/#clock", ("host", 80)),
        ("http://[::1]", ("::1", 80)),
    ],
)
def test_addresses(text: str, expected: tuple[str, int]) -> None:
    """The host is optional, IPv6 has brackets, and ``str`` gives the same form. The URL of a live page is an address, too."""
    found = parse_address(text)
    assert found == expected
    assert parse_address(str(found)) == found


@pytest.mark.parametrize(
    "text",
    [
        *["", "host", "host:", "host:x", "host:65536", "::1:80", "a b:1", "u@h:1", "h/x:1", "h:1111111"],
        *["a..b:7701", ".:7701", ".a:7701", f"{'x' * 64}.example:7701", f"{'ü' * 63}:7701"],
        *["https://host:7701", "http://", "http://:x", "http://u@h:1", "http://host:7701/metrics", "http://host:99999"],
    ],
)
def test_invalid_addresses(text: str) -> None:
    """They are refused as wrong usage."""
    with pytest.raises(argparse.ArgumentTypeError):
        parse_address(text)


def test_loopback() -> None:
    """Only addresses that other machines cannot reach count as loopback."""
    assert [Address(host, 1).is_loopback for host in ("127.0.0.1", "127.9.9.9", "::1", "localhost")] == [True] * 4
    assert [Address(host, 1).is_loopback for host in ("0.0.0.0", "::", "10.0.0.1", "billing")] == [False] * 4


@pytest.mark.processes
def test_watching() -> None:
    """``--watch --json`` prints a line per second until interrupted, and exits with the code of the latest answer."""
    with Flock("127.0.0.1:0") as flock:
        node = StatusServer(Address("127.0.0.1", 0), flock)
        arguments = ["-P", "-m", "flocktime", "status", str(node.address), "--watch", "--json"]
        with Python(*arguments, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            for _ in range(2):
                assert json.loads(process.stdout.readline())["state"] in ("alone", "joining")
            process.send_signal(signal.SIGINT)
            assert process.wait(TIMEOUT_S) == 1
        node.close()


@pytest.mark.processes
@pytest.mark.skipif(not hasattr(os, "openpty"), reason="this system has no pseudo terminals")
@pytest.mark.parametrize("which", ["node", "status"])
def test_on_a_terminal(which: str) -> None:
    """``node`` and ``status --watch`` draw a table with the state, until SIGINT."""
    ours, theirs = os.openpty()
    with Flock("127.0.0.1:0", name="shown") as flock:
        node = StatusServer(Address("127.0.0.1", 0), flock)
        own = {"node": ["--listen", "127.0.0.1:0", "--name", "shown"], "status": [str(node.address), "--watch"]}[which]
        env = environment(TERM="xterm", COLUMNS="120", LINES="40")
        with Python(
            "-P", "-m", "flocktime", which, *own, env=env, stdin=theirs, stdout=theirs, stderr=theirs
        ) as process:
            os.close(theirs)
            seen = b""
            while b"alone" not in seen or b"shown" not in seen:
                seen += os.read(ours, 65_536)
            process.send_signal(signal.SIGINT)
            try:
                while os.read(ours, 65_536):
                    pass
            except OSError:
                pass  # the process has closed the terminal
            assert process.wait(TIMEOUT_S) == (0 if which == "node" else 1)
        node.close()
    os.close(ours)


@pytest.mark.parametrize("as_json", [True, False])
def test_the_answer_is_written_at_once(as_json: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise ``status | grep -q`` would sometimes end it with a broken pipe, because grep leaves at the first match."""
    written = []

    class Pipe(io.RawIOBase):
        def writable(self) -> bool:
            return True

        def write(self, data: Any) -> int:
            written.append(len(data))
            return len(data)

    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BufferedWriter(Pipe()), encoding="utf-8"))
    answer = replace(FULL, peers=FULL.peers * 100)
    command._print(argparse.Namespace(json=as_json, watch=False), answer.as_dict(), answer)
    sys.stdout.flush()
    assert len(written) == 1


@pytest.mark.parametrize(("ahead_s", "code"), [(0, 0), (61, 0), (91, 1)])
def test_a_host_that_is_stuck_in_the_future(
    ahead_s: int, code: int, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is unhealthy, and its warning has the real path of the page. An automatic step back is no reason for that."""
    monkeypatch.chdir(tmp_path)
    page = tmp_path.resolve() / "page"
    status = replace(FULL, timestamps_ahead_us=ahead_s * 1_000_000)
    monkeypatch.setattr("flocktime.flock._page_files.monotonic", lambda: 0.0)
    write_report(page, Report(status, written_s=0.0, warn_at_s=0.0))
    assert main(["status", "./page"]) == code
    assert (f"delete{page}" in "".join(capsys.readouterr().out.split())) == bool(code)
