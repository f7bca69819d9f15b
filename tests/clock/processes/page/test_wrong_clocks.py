"""Short-lived processes with wrong OS clocks use a page, also in the sandboxes of systemd. Afterwards the host is not ahead.

``--campaign`` runs a thousand of them.
"""

from __future__ import annotations

import os
import signal
import sys
import time
from pathlib import Path
from random import Random

import pytest

from flocktime import Clock, Timestamp
from flocktime.testing import SkewedSource
from tests.children import exit_statuses, forked
from tests.interpreters import environment, run_python

LEASE_S = 3.0
#: OS clocks show any time between 1970 and 2112.
EARLIEST_S, LATEST_S = 0, 4_500_000_000

#: What systemd does to a service with ``ProcSubset=pid``, ``PrivateTmp``, ``ProtectSystem=strict``, ``StateDirectory``,
#: ``MemoryDenyWriteExecute`` and ``RestrictAddressFamilies=none``.
SANDBOX = """
set -e
mount --bind "$1" "$2"
mount --bind / /
mount -o remount,ro,bind /
mount -t proc -o subset=pid proc /proc
for folder in $3; do mount -t tmpfs tmpfs "$folder"; done
shift 3
exec "$@"
"""
SERVICE = """
import ctypes, struct, sys
libc = ctypes.CDLL(None, use_errno=True)
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, PR_SET_MDWE = 38, 22, 65
libc.prctl(PR_SET_MDWE, 1, 0, 0, 0)  # kernels before 6.3 do not have it
# Load the number of the system call; refuse socket(2) with EAFNOSUPPORT, and allow all others.
rules = [(0x20, 0, 0, 0), (0x15, 0, 1, 41), (0x06, 0, 0, 0x50000 | 97), (0x06, 0, 0, 0x7FFF0000)]
program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
filter = ctypes.create_string_buffer(struct.pack("HxxxxxxP", len(rules), ctypes.addressof(program)))
assert libc.prctl(PR_SET_SECCOMP, 2, filter, 0, 0) == 0

from flocktime import Clock
from flocktime.testing import SkewedSource
clock = Clock.open(sys.argv[3], source=SkewedSource(float(sys.argv[1])))
if sys.argv[2] == "True":
    clock.now()
"""


def _may_be_hidden(*folders: str) -> list[str]:
    """Those folders in which neither the interpreter nor its modules are: this repository can be anywhere."""
    program = [sys.base_prefix, sys.prefix, *environment()["PYTHONPATH"].split(os.pathsep)]
    return [each for each in folders if not any(Path(path).resolve().is_relative_to(each) for path in program)]


def _skew_s(rng: Random) -> float:
    return rng.uniform(EARLIEST_S, LATEST_S) - time.time()


def _lead_s(page: Path, tmp_path: Path) -> float:
    """How far the timestamps of a process with the right time are ahead."""
    [issued] = forked([lambda: Clock.open(page).now().to_bytes()], tmp_path)
    return Timestamp.from_bytes(issued).physical_us / 1e6 - time.time()


def test_they_do_not_bind_the_host(page: Path, tmp_path: Path, rng: Random, campaign: bool) -> None:
    """Half of the processes ask for timestamps, and some are killed at any point. Later timestamps lead by one lease at most."""
    assert _lead_s(page, tmp_path) < 1
    for _ in range(1000 if campaign else 100):
        skew_s, asks, killed_after = _skew_s(rng), rng.random() < 0.5, rng.choice([None, None, rng.randrange(2000)])
        process = os.fork()
        if process == 0:
            try:
                clock = Clock.open(page, source=SkewedSource(skew_s))
                if asks:
                    clock.now()
                os._exit(0)
            finally:
                os._exit(1)
        if killed_after is not None:
            for _ in range(killed_after):
                os.sched_yield()
            os.kill(process, signal.SIGKILL)
        [status] = exit_statuses(process)
        assert status == 0 or killed_after is not None
    assert _lead_s(page, tmp_path) <= LEASE_S


@pytest.mark.skipif(
    os.geteuid() != 0 or os.uname().machine != "x86_64", reason="needs root, and system calls of x86-64"
)
def test_nor_do_they_in_sandboxes(page: Path, tmp_path: Path, rng: Random, campaign: bool) -> None:
    """The same holds where ``/proc/sys`` is hidden and the system is read-only."""
    assert _lead_s(page, tmp_path) < 1
    state, *_ = _may_be_hidden("/mnt", "/srv")
    sandbox = ["sh", "-c", SANDBOX, "sandbox", str(page.parent), state, " ".join(_may_be_hidden("/tmp", "/var/tmp"))]
    for _ in range(200 if campaign else 10):
        service = [
            "-P",
            "-c",
            SERVICE,
            str(_skew_s(rng)),
            str(rng.random() < 0.5),
            f"{state}/{page.name}",
        ]
        done = run_python(*service, prefix=["unshare", "--mount", *sandbox], check=False)
        if "mount" in done.stderr:
            pytest.skip(f"private mounts are refused: {done.stderr.strip()}")
        assert done.returncode == 0, done.stderr
    assert _lead_s(page, tmp_path) <= LEASE_S
