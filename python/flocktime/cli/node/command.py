"""``flocktime node``: run a flock member as a program of its own."""

from __future__ import annotations

import argparse
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from queue import SimpleQueue

from flocktime import ClockError
from flocktime._backend import require_compiled_backend
from flocktime.cli._shared.console import CommandError, number, require
from flocktime.cli._shared.tcp import parse_address
from flocktime.cli.node.files import WatchedFile, keys_from_environment, read_keys, read_peers
from flocktime.cli.node.loop import Events, Node, collect_warnings
from flocktime.cli.node.output import JsonOutput, Output, TableOutput, TextOutput
from flocktime.cli.node.server import StatusServer
from flocktime.flock import Flock
from flocktime.flock._arguments import listen_address
from flocktime.flock._election import without_embedded_member
from flocktime.flock._listening import is_loopback
from flocktime.flock._page_files import warn_about_whitespace

DESCRIPTION = """\
Run a flock member as a standalone process, until it receives SIGINT, SIGTERM or SIGHUP. Use a node to give a small flock
enough votes for a quorum, to monitor the clocks of other members, or, with --page, to synchronise the clock that all
processes on this host share (Clock.open). On a terminal, the node shows a live table of its peers. Otherwise it logs a
line for each state change and each warning, and a summary every minute."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--listen",
        type=_text,
        required=True,
        metavar="HOST:PORT",
        help="UDP address to listen on; port 0 picks a free port",
    )
    add(
        "--peer",
        type=_text,
        action="append",
        default=[],
        metavar="HOST:PORT",
        help="address of another member; may be repeated",
    )
    add(
        "--peers-file",
        type=Path,
        metavar="PATH",
        help="file with the addresses of other members, one per line; reloaded when it changes",
    )
    keys = parser.add_mutually_exclusive_group()
    keys.add_argument(
        "--key-file",
        type=Path,
        metavar="PATH",
        help="file with the cluster keys, one per line. The first key signs packets, and all keys are accepted. "
        "The file must not be world-readable. It is reloaded when it changes, so you can rotate keys without a restart",
    )
    keys.add_argument("--key-env", metavar="NAME", help="read the cluster keys from this environment variable")
    keys.add_argument(
        "--no-key",
        action="store_true",
        help="run without a key, although --listen is not a loopback address. Anyone who can reach that address can then "
        "influence the clock",
    )
    add(
        "--name",
        type=partial(_text, filled="members with the same name share one vote"),
        help="name of this member, which must be unique in the flock and stable across restarts. Other members show the "
        "address, not the name (default: host name and address, which changes at every start with port 0)",
    )
    add(
        "--page",
        type=_page,
        metavar="PATH",
        help="publish the flock's time to this host page. Only one member can publish to a page",
    )
    add(
        "--no-steer",
        action="store_true",
        help="measure and report, but do not correct the clock or vote; for hosts that NTP or PTP synchronises",
    )
    add(
        "--until-ready",
        choices=("os", "raise"),
        default="os",
        help="what clocks on the host page do before the first synchronisation: follow the OS clock (os), or raise NotReady "
        "(raise). Use raise if this host may start with a wrong clock (default: os)",
    )
    add(
        "--min-drift",
        type=number(0.005, 86_400),
        default=0.1,
        metavar="SECONDS",
        help="the drift limit after synchronisation: how far ahead a received timestamp may be (default: 0.1)",
    )
    add(
        "--no-auto-step",
        action="store_true",
        help="do not agree to an automatic step when the flock is far behind real time or up to 60 s ahead; "
        "flocktime move still works",
    )
    add(
        "--anchor",
        choices=("auto", "always", "never"),
        default="auto",
        help="whether to trust this host's OS clock as UTC; auto trusts it while a time service reports its error bound "
        "(default: auto)",
    )
    add(
        "--status",
        type=parse_address,
        metavar="HOST:PORT",
        help="serve the live page at /, JSON status at /status and Prometheus metrics at /metrics. A PORT without a host "
        "listens on localhost only. NOT PROTECTED: anyone who can connect can read the names and "
        "addresses of all peers",
    )
    add("--json", action="store_true", help="log one JSON object per line")
    add(
        "--round",
        type=number(0.01, 3600),
        default=1.0,
        metavar="SECONDS",
        help="time between polling rounds, which must be the same on all members; change it only for experiments (default: 1)",
    )
    add("--epoch", type=int, default=0, metavar="N", help="the epoch to start in (default: 0)")
    add(
        "--advance-epoch",
        type=partial(_text, filled="it is recorded as the reason for the new epoch"),
        metavar="REASON",
        help="start a new epoch as soon as there is a quorum, to recover from timestamps from the future. Read "
        "docs/operations/runbook-wrong-clock.md first. Never use this in a service that restarts automatically",
    )


def run(options: argparse.Namespace) -> int:
    """Run until a signal comes. Returns the exit code: 0 after a signal, 1 if the member fails, 2 for wrong input."""
    if options.no_steer and options.page is not None:
        raise CommandError(
            "--no-steer cannot be given with --page: its clocks would wait for a member that never steers"
        )
    require_compiled_backend("A node")
    _check_key(options)
    if sys.stdout.isatty() and not options.json:
        require("rich")
    events: Events = SimpleQueue()
    with collect_warnings(events):
        if options.page is None:
            return _run_member(options, events)
        warn_about_whitespace("--page", str(options.page))
        with without_embedded_member(options.page):
            return _run_member(options, events)


def _check_key(options: argparse.Namespace) -> None:
    """Refuse a missing key as ``Flock`` does, but before the host page's embedded member is asked to leave."""
    if options.key_file is not None or options.key_env is not None or options.no_key or options.no_steer:
        return
    try:
        address = listen_address(options.listen)
    except (ClockError, ValueError) as error:
        raise CommandError(str(error)) from None
    if not is_loopback(address):
        raise CommandError(
            f"a node that listens on {address} needs a key, or any host could move its clock. Create one with "
            "`flocktime key new`, and pass it with --key-file or --key-env. To run without a key, pass --no-key"
        )


def _run_member(options: argparse.Namespace, events: Events) -> int:
    peers_file = None if options.peers_file is None else WatchedFile(options.peers_file, read_peers)
    key_file = None if options.key_file is None else WatchedFile(options.key_file, read_keys)
    try:
        keys = key_file.read() if key_file else ()
        if options.key_env is not None:
            keys = keys_from_environment(options.key_env)
        peers = [*options.peer, *(peers_file.read() if peers_file else ())]
        with _explain_wait(options.page):
            flock = Flock(
                options.listen,
                peers,
                key=False if options.no_key else keys or None,
                steer=not options.no_steer,
                name=options.name,
                anchor={"auto": None, "always": True, "never": False}[options.anchor],
                page=options.page,
                round=options.round,
                epoch=options.epoch,
                until_ready=options.until_ready,
                min_drift=options.min_drift,
                auto_step=not options.no_auto_step,
            )
    except (ClockError, ValueError) as error:
        raise CommandError(str(error)) from None
    with flock:
        try:
            server = None if options.status is None else StatusServer(options.status, flock)
        except OSError as error:
            raise CommandError(f"--status {options.status}: {error.strerror or error}") from None
        node = Node(
            flock, _output(options), options.peer, peers_file, key_file, new_epoch=options.advance_epoch, events=events
        )
        try:
            return node.run(None if server is None else str(server.address), _risks(options))
        finally:
            if server is not None:
                server.close()


@contextmanager
def _explain_wait(page: Path | None, after_s: float = 1.0) -> Iterator[None]:
    """Say why the start takes long: the previous publisher of the page was killed, and might only be slow."""
    reason = f"flocktime node: --page {page}: waiting for five rounds, in case the previous flock member still runs"
    timer = threading.Timer(after_s, print, [reason], {"file": sys.stderr})
    timer.daemon = True
    if page is not None:
        timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _output(options: argparse.Namespace) -> Output:
    if options.json:
        return JsonOutput()
    if sys.stdout.isatty():
        from rich.console import Console

        console = Console(highlight=False)
        if not console.is_dumb_terminal:  # there, a table cannot be redrawn
            return TableOutput(console)
    return TextOutput()


def _risks(options: argparse.Namespace) -> list[str]:
    found = []
    if not options.peer and options.peers_file is None:
        found.append("no peers: waiting until other members ask this one")
    if options.status is not None and not options.status.is_loopback:
        found.append(f"everyone who can reach {options.status} can read the status; it is not protected")
    return found


def _page(text: str) -> Path:
    if not text:  # as a Path it would be the working directory
        raise argparse.ArgumentTypeError("must not be empty")
    return Path(text)


def _text(text: str, filled: str = "") -> str:
    """A text that can be encoded. ``filled`` is why it must not be blank; without a reason it may."""
    if filled and not text.strip():
        raise argparse.ArgumentTypeError(f"must not be empty: {filled}")
    try:
        text.encode()
    except UnicodeEncodeError:
        raise argparse.ArgumentTypeError(f"must be UTF-8, got {text[:80]!a}") from None
    return text
