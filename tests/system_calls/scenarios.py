"""The programs whose system calls fail, and the healthy members around them."""

import json
import logging
import os
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPException
from typing import Any

import flocktime
from flocktime import Clock, Flock
from flocktime.cli.main import main
from flocktime.flock import new_key
from flocktime.testing import SkewedSource
from tests.system_calls.journal import Journal
from tests.system_calls.machine import HOME, PAGE, Program

LEASE_S = 0.3
ROUND_S = 0.1
RESTART_PAUSE_S = 0.2
#: The other two members agree on a time that is this far ahead, so a process is right only if it follows the flock.
FLOCK_AHEAD_S = 5.0

KEY_FILE = HOME / "keys"
OLD_KEY, NEW_KEY = new_key(1), new_key(2)
OWN_ADDRESS = "127.0.0.1:7700"
PEERS = ["127.0.0.1:7701", "localhost:7702"]
STATUS_PORT = 7780


def _retried[T](journal: Journal, start: Callable[[], T]) -> T:
    """Try again after an error, as a supervisor would."""
    while True:
        try:
            return start()
        except Exception as error:
            journal.note_error(error)
        time.sleep(RESTART_PAUSE_S)


def _serve(journal: Journal, clock: Clock) -> None:
    while True:
        journal.issue(clock)
        time.sleep(0.03)


def _instrument(journal: Journal) -> Clock:
    os.environ.update(FLOCKTIME_PEERS=",".join([OWN_ADDRESS, *PEERS]), FLOCKTIME_KEY=OLD_KEY, FLOCKTIME_WAIT="1")
    return _retried(journal, flocktime.instrument)


def worker(journal: Journal, **options: Any) -> None:
    clock = _retried(journal, lambda: Clock.open(PAGE, lease=LEASE_S, **options))
    _serve(journal, clock)


def prefork_master(journal: Journal) -> None:
    """Its workers outlive it, so they must renew the lease themselves."""
    clock = _retried(journal, lambda: Clock.open(PAGE, lease=LEASE_S, on_expiry="error"))
    for _ in range(2):
        if os.fork() == 0:
            _serve(journal, clock)


def member(journal: Journal) -> None:
    flock = _retried(journal, lambda: Flock("[::]:7700", PEERS, key=OLD_KEY, page=PAGE, round=ROUND_S, name="subject"))
    _serve(journal, flock.clock)


def service(journal: Journal) -> None:
    _serve(journal, _instrument(journal))


def daemon(journal: Journal) -> None:
    """The parent is the flock member until it exits, and then the child takes over."""
    os.environ["FLOCKTIME_PAGE"] = str(PAGE)
    clock = _instrument(journal)
    if os.fork() == 0:
        _serve(journal, clock)


def node(journal: Journal) -> None:
    """``flocktime node``, as under systemd's ``Restart=always``."""
    # Otherwise argparse looks for about 50 translation files at each restart, which the checks would count as spinning.
    os.environ["LANGUAGE"] = "C"
    arguments = ["node", "--listen", OWN_ADDRESS, "--key-file", str(KEY_FILE), "--page", str(PAGE)]
    arguments += ["--round", str(ROUND_S), "--status", str(STATUS_PORT), "--peer", PEERS[0], "--peer", PEERS[1]]
    while True:
        with suppress(SystemExit):
            _retried(journal, lambda: main(arguments))
        time.sleep(RESTART_PAUSE_S)


@dataclass(frozen=True)
class Scenario:
    programs: list[Program]
    seconds: float  #: how long strace stays after the programs have started
    share: int  #: the number of trials without --campaign
    workers: int = 1  #: how many processes issue timestamps in the end
    peer_round_s: float = 0.0  #: 0 if there is no flock
    was_used: bool = False  #: whether the host page exists from before a reboot

    @property
    def has_node(self) -> bool:
        return node in self.programs


_WORKER_BEHIND = partial(worker, source=SkewedSource(offset=-3600), on_expiry="extend")
_FOUR_WORKERS: list[Program] = [partial(worker, on_expiry=policy) for policy in ("block", "extend", "error", "error")]

SCENARIOS = {
    "first": Scenario([worker], seconds=0.8, share=80),
    "restart": Scenario([_WORKER_BEHIND], seconds=0.8, share=40, was_used=True),
    "workers": Scenario(_FOUR_WORKERS, seconds=0.8, share=30, workers=4),
    "prefork": Scenario([prefork_master], seconds=0.8, share=30, workers=2),
    "flock": Scenario([member], seconds=1.5, share=40, peer_round_s=ROUND_S),
    "instrument": Scenario([service], seconds=3.0, share=20, peer_round_s=1.0),
    "daemon": Scenario([daemon], seconds=5.0, share=15, peer_round_s=1.0),
    "node": Scenario([node], seconds=2.5, share=20, workers=0, peer_round_s=ROUND_S),
}


def start_peers(scenario: Scenario) -> list[Flock]:
    """Start the other members in this process, where no call fails."""
    if not scenario.peer_round_s:
        return []
    logging.getLogger("flocktime").setLevel(logging.ERROR)
    source = SkewedSource(offset=FLOCK_AHEAD_S)
    addresses = [OWN_ADDRESS, "127.0.0.1:7701", "127.0.0.1:7702"]
    return [
        Flock(address, addresses, name=address, key=[OLD_KEY, NEW_KEY], round=scenario.peer_round_s, source=source)
        for address in addresses[1:]
    ]


def write_keys(*keys: str) -> None:
    draft = KEY_FILE.with_suffix(".new")
    draft.write_text("\n".join(keys))
    draft.chmod(0o600)
    draft.replace(KEY_FILE)


def node_state() -> str | None:
    """The state that the node's status server reports, or ``None`` if it does not answer."""
    try:
        with closing(HTTPConnection("127.0.0.1", STATUS_PORT, timeout=2)) as connection:
            connection.request("GET", "/status")
            return json.load(connection.getresponse())["state"]
    except (OSError, ValueError, HTTPException):
        return None
