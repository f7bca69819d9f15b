"""A member of a flock as a process: ``python -m tests.campaigns.flock.member CONFIG``.

``CONFIG`` is a JSON object. Standard input takes one command a line, also a JSON object, and each gets one line as its answer.
The process ends with its standard input or its parent.
"""

from __future__ import annotations

import ctypes
import json
import os
import signal
import sys
import threading
import time
from base64 import urlsafe_b64decode
from dataclasses import asdict
from inspect import signature
from itertools import pairwise
from pathlib import Path
from typing import Any

from flocktime import BACKEND, NotReady
from flocktime.flock import Flock
from flocktime.integrations.headers import FLOCK_HEADER, extract, inject
from flocktime.testing import SkewedSource
from tests.campaigns.flock.http_service import HttpService
from tests.campaigns.flock.interval_checker import IntervalChecker
from tests.campaigns.flock.oscillator import line_at, mapped, raw_ns, read_clock, wait_until
from tests.campaigns.flock.ticks import Ticker

#: Rolling upgrades also run this program with versions that never step.
HAS_AUTO_STEP = "auto_step" in signature(Flock).parameters
PR_SET_PDEATHSIG = 1
#: Where a packet has its sender's counter: when it was sent, and when the packet that it answers had arrived.
SENT_AT, ARRIVED_AT = 48, 120
CHANGES = ("step", "set_wall", "freeze", "thaw")


class MemberProcess:
    """Executes commands on a ``Flock``. The method ``do_x`` implements the command ``x``."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._ppm = float(config["ppm"])
        self._source = SkewedSource(float(config["offset_s"]), self._ppm)
        self._created = time.monotonic()
        self._ready_after_s: float | None = None
        self.flock = Flock(
            None if config["http"] else config["listen"],
            config["peers"],
            key=config["key"],
            name=config["name"],
            source=self._source,
            anchor=False if config["anchor_s"] is None else config["anchor_s"],
            fanout=config["fanout"],
            round=config["round"],
            **({"auto_step": config["auto_step"]} if HAS_AUTO_STEP else {}),
        )
        # ``status()`` lacks the instant to which its numbers belong.
        self._member = self.flock._member
        self._time_source = self._member.source
        self._ticker = Ticker(self.flock.clock, self._time_source, self._report) if config["ticking"] else None
        self._http = HttpService(self.flock, config["fanout"] / config["round"]) if config["http"] else None
        self._intervals: IntervalChecker | None = None
        self._mapping = mapped(self._source, self._ppm)

    def _report(self) -> dict[str, Any]:
        return dict(self._member.report()["flock"])

    def serve(self, command: dict[str, Any]) -> dict[str, Any]:
        name = command.pop("do")
        if name in CHANGES:
            getattr(self._source, name)(**command)
            if not self._source.frozen:
                self._mapping = mapped(self._source, self._ppm)
            return {"frozen": self._source.frozen}
        answer = getattr(self, f"do_{name}")(**command)
        return {} if answer is None else dict(answer)

    def do_hello(self) -> dict[str, Any]:
        address = self.flock.address if self._http is None else self._http.address
        return {"address": address, "pid": os.getpid(), "backend": BACKEND, "node": self.flock.clock.node}

    def do_peers(self, peers: list[str]) -> None:
        if self._http is None:
            self.flock.set_peers(peers)
        else:
            self._http.set_peers(peers)

    def do_ready(self, timeout: float) -> dict[str, Any]:
        try:
            self.flock.ready(timeout)
        except NotReady as refused:
            return {"ready": False, "why": str(refused)}
        return {"ready": True, "why": ""}

    def do_tick_when_ready(self, pause_s: float) -> None:
        """Wait for ``ready()`` in the background and then issue timestamps, as a service does."""

        def wait() -> None:
            self.flock.ready()
            ready_after_s = time.monotonic() - self._created
            self._ticker = Ticker(self.flock.clock, self._time_source, self._report, pause_s)
            self._ready_after_s = ready_after_s

        threading.Thread(target=wait, name="ready", daemon=True).start()

    def do_ready_after(self) -> dict[str, Any]:
        """Return the seconds from the creation of the ``Flock`` until that wait ended; ``None`` while it lasts."""
        return {"seconds": self._ready_after_s}

    def do_sample(self, at_raw_ns: int) -> dict[str, Any]:
        """Return the disciplined clock at an instant in the near future, from the report that follows it."""
        wait_until(at_raw_ns)
        report = self._report()
        time_ns, rate = line_at(report, self._mapping, at_raw_ns)
        return {
            "time_ns": None if self._source.frozen else time_ns,
            "rate": rate,
            "late_ns": raw_ns() - at_raw_ns,
            "error_ns": self._mapping.error_ns,
            "round": report["round"],
            "state": report["state"],
        }

    def do_time_source(self) -> dict[str, Any]:
        """Return a reading of the clock's time source and its rate, in any state of the member."""
        report = self._report()
        rate = line_at(report, self._mapping, raw_ns())[1]
        return {
            **asdict(read_clock(self._time_source)),
            "rate": rate,
            "state": report["state"],
            "round": report["round"],
        }

    def do_send(self, to: str) -> dict[str, Any]:
        """Return the headers of a message, and when they were made."""
        headers: dict[str, str] = {}
        inject(self.flock, headers, to=to)
        return {"headers": headers, "sent_ns": self._instant(headers, SENT_AT)}

    def do_answer(self, headers: dict[str, str]) -> dict[str, Any]:
        """Return the same for the answer to a message, when that has arrived, and how long it was on its way."""
        received = extract(self.flock, headers)
        transit = {"us": received.transit_us, "error_us": received.transit_error_us}
        answer: dict[str, str] = {}
        inject(self.flock, answer, reply_to=received)
        instants = {"arrived_ns": self._instant(answer, ARRIVED_AT), "sent_ns": self._instant(answer, SENT_AT)}
        return {"headers": answer, **instants, **transit}

    def _instant(self, headers: dict[str, str], at: int) -> int:
        """The raw counter of the machine when this member's counter had the value at this place of its own packet."""
        packet = urlsafe_b64decode(headers[FLOCK_HEADER])
        return self._mapping.raw_ns(int.from_bytes(packet[at : at + 8]))

    def do_http_counts(self) -> dict[str, Any]:
        return {} if self._http is None else dict(self._http.counts)

    def do_status(self) -> dict[str, Any]:
        return self.flock.status().as_dict()

    def do_ticks(self) -> dict[str, Any]:
        return {} if self._ticker is None else self._ticker.counts()

    def do_check_intervals(self, utc_ns: int) -> None:
        self._intervals = IntervalChecker(self.flock.clock, utc_ns)

    def do_interval_counts(self) -> dict[str, Any]:
        return {} if self._intervals is None else self._intervals.counts()

    def do_usage(self) -> dict[str, Any]:
        io = self._member.report()["io"]
        pages = int(Path("/proc/self/statm").read_text().split()[1])
        return {"io": io, "rss": pages * os.sysconf("SC_PAGESIZE"), "raw_ns": raw_ns()}

    def do_fork(self, timestamps: int) -> dict[str, Any]:
        """Fork. Both processes issue timestamps at the same time, and the child reports its state and offset to the parent."""
        parent_us = self._from_os_us()
        reading, writing = os.pipe()
        pid = os.fork()
        if pid == 0:
            try:
                os.write(writing, json.dumps(self._as_child(timestamps, parent_us)).encode())
            finally:
                os._exit(0)
        os.close(writing)
        own = [self.flock.clock.now().to_hex() for _ in range(timestamps)]
        with os.fdopen(reading, "rb") as pipe:
            data = pipe.read()
        os.waitpid(pid, 0)
        child = json.loads(data or b'{"failure": "it ended without a result"}')
        theirs = child.pop("timestamps", [])
        return {**child, "twice": len(own) + len(theirs) - len({*own, *theirs}), "theirs": len(theirs), "own": len(own)}

    def _from_os_us(self) -> int:
        """The clock minus the OS clock. A pause between the two readings only lowers a sample, so the greatest counts."""
        return max(self.flock.clock.now().physical_us - self._source() // 1000 for _ in range(10))

    def _as_child(self, timestamps: int, parent_us: int) -> dict[str, Any]:
        try:
            signal.alarm(30)
            issued = [self.flock.clock.now() for _ in range(timestamps)]
            offset_us = self._from_os_us() - parent_us
            ready = self.do_ready(0.0)
        except BaseException as error:
            return {"failure": f"{type(error).__name__}: {error}"}
        return {
            "failure": None,
            "state": self.flock.state,
            "why": ready["why"],
            "rising": all(a < b for a, b in pairwise(issued)),
            "from_parent_us": offset_us,
            "timestamps": [timestamp.to_hex() for timestamp in issued],
        }


def main() -> int:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # only the parent ends it
    member = MemberProcess(json.loads(sys.argv[1]))
    for line in sys.stdin:
        try:
            answer = member.serve(json.loads(line))
        except Exception as error:  # reported to the parent
            answer = {"failed": f"{type(error).__name__}: {error}"}
        sys.stdout.write(json.dumps(answer) + "\n")
        sys.stdout.flush()
    member.flock.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
