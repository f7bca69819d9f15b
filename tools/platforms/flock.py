"""Start one flock member with each of these interpreters, and check that all of them synchronise.

    python tools/platforms/flock.py PYTHON PYTHON ...

Their clocks are up to half a second apart at first. The exit code is 1 if they do not agree within two minutes.
"""

import json
import subprocess
import sys
import time

#: Emulators take milliseconds to answer.
MAX_OFFSET_US = 5_000
PATIENCE_S = 120

#: Prints its address, takes its peers, and answers each further line with its status.
MEMBER = """
import json, sys
from flocktime import Flock
from flocktime.testing import SkewedSource
number = int(sys.argv[1])
with Flock('127.0.0.1:0', name=f'member-{number}', round=0.2, source=SkewedSource(0.1 * number)) as flock:
    print(flock.address, flush=True)
    flock.set_peers(input().split())
    for _ in sys.stdin:
        status = flock.status()
        print(json.dumps([status.state, [peer.offset_us for peer in status.peers]]), flush=True)
"""


def ask(member: subprocess.Popen[str], line: str) -> None:
    print(line, file=member.stdin, flush=True)


def answer(member: subprocess.Popen[str]) -> str:
    assert member.stdout is not None
    return member.stdout.readline().strip() or sys.exit("a member has ended")


def largest_offset_us(members: list[subprocess.Popen[str]]) -> float:
    """Infinite unless all members are synchronised and have measured all others."""
    offsets = []
    for member in members:
        ask(member, "status")
        state, offsets_us = json.loads(answer(member))
        if state != "synchronised" or len(offsets_us) < len(members) - 1 or None in offsets_us:
            return float("inf")
        offsets += map(abs, offsets_us)
    return max(offsets)


def main(pythons: list[str]) -> None:
    commands = ([python, "-P", "-c", MEMBER, str(number)] for number, python in enumerate(pythons))
    members = [subprocess.Popen(each, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for each in commands]
    try:
        addresses = [answer(member) for member in members]
        for member, own in zip(members, addresses, strict=True):
            ask(member, " ".join(address for address in addresses if address != own))
        deadline = time.monotonic() + PATIENCE_S
        while (offset_us := largest_offset_us(members)) > MAX_OFFSET_US:
            if time.monotonic() > deadline:
                sys.exit(f"the members did not synchronise within {PATIENCE_S} s: {offset_us} us apart")
            time.sleep(1)
        print(f"a flock of {len(members)} is synchronised, to {offset_us:.0f} us")
    finally:
        for member in members:
            member.communicate(timeout=60)


if __name__ == "__main__":
    main(sys.argv[1:])
