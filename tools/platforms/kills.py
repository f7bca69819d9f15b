"""Kill the processes of a host page at random moments, and check their timestamps: ``python tools/platforms/kills.py [SEED]``.

``python -m benches host_page`` does more, but its limits on time cannot hold in an emulator.
"""

import mmap
import os
import signal
import sys
import time
from itertools import count, pairwise
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from flocktime import Clock
from flocktime.testing import SkewedSource

PROCESSES, KILLS = 4, 200
SIZE = 16  # of a timestamp


def start(page: Path, journal: Path, behind_s: float) -> int:
    """Fork a process that writes timestamps to its journal until it is killed. The short lease makes kills hit renewals."""
    journal.touch()
    if process := os.fork():
        return process
    try:
        clock = Clock.open(page, source=SkewedSource(-behind_s), lease=0.1)
        with journal.open("wb", buffering=0) as file:
            while True:
                file.write(clock.now().to_bytes())
    except BaseException:
        sys.excepthook(*sys.exc_info())
    os._exit(1)


def kill(process: int, journal: Path, floor: bytes) -> list[bytes]:
    """Return its timestamps, which must ascend from the greatest one that was known at its start."""
    os.kill(process, signal.SIGKILL)
    if os.waitstatus_to_exitcode(os.waitpid(process, 0)[1]) != -signal.SIGKILL:
        sys.exit("a process has ended by itself")
    written = journal.read_bytes()
    timestamps = [written[at : at + SIZE] for at in range(0, len(written) - SIZE + 1, SIZE)]
    if any(earlier >= later for earlier, later in pairwise([floor, *timestamps])):
        sys.exit("a timestamp has gone back")
    return timestamps


def main(seed: int, folder: Path) -> None:
    print(f"seed {seed}", flush=True)
    draw, journals = Random(seed), (folder / str(number) for number in count())
    running, issued, latest = [], [], b""
    for _ in range(KILLS):
        while len(running) < PROCESSES:
            journal = next(journals)
            running.append((start(folder / "page", journal, draw.choice([0, draw.uniform(0, 3600)])), journal, latest))
        time.sleep(draw.uniform(0, 0.3))
        draw.shuffle(running)
        for _ in range(draw.choice([1, PROCESSES])):
            timestamps = kill(*running.pop())
            issued += timestamps
            latest = max([latest, *timestamps[-1:]])
    for each in running:
        issued += kill(*each)
    twice = len(issued) - len(set(issued))
    if twice or len(issued) < KILLS:
        sys.exit(f"{twice} of {len(issued):,} timestamps were issued twice")
    print(f"passed with pages of {mmap.PAGESIZE} bytes: {KILLS} kills, {len(issued):,} timestamps, none twice")


if __name__ == "__main__":
    with TemporaryDirectory() as name:
        main(int(sys.argv[1]) if sys.argv[1:] else 1, Path(name))
