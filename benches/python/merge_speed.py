"""The CPU time and memory of ``flocktime merge``, beside ``sort`` on the same files.

Ten services write interleaved logs, whose lines are slightly out of order. One record in a hundred has a traceback.
For logs without flocktime timestamps, pass ``--layouts nginx``, ``python`` or ``json_lines``. ``--lnav 1`` also times lnav.
In ``alternating``, an access line follows each line with a timestamp. ``syslog`` has 65,536 process ids.
``csv`` is a log viewer's export, and ``shipped`` is a log shipper's JSON.

Takes 3 min. Needs sort, and three times the size of the logs in the temporary folder.
"""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

from flocktime import Timestamp

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["measure"]

FILES = 10
START_US = 1_795_400_000_000_000
MESSAGE = "reserved 3 of article %d for order 70412 in warehouse north"
#: The layouts of a line, with a place for the timestamp and one for a number.
LAYOUTS = {
    "text": f"%s INFO orders.stock {MESSAGE}\n",
    "middle": f"2026-11-23 02:13:20,123 INFO [%s] orders.stock {MESSAGE}\n",
    "json": f'{{"level": "INFO", "name": "orders.stock", "flocktime": "%s", "message": "{MESSAGE}"}}\n',
    "logfmt": f'level=info flocktime=%s logger=orders.stock msg="{MESSAGE}"\n',
    "kubectl": f"[pod/orders-7d4b9c-x2x5q/orders] %s INFO orders.stock {MESSAGE}\n",
    "python": f"%s - orders.stock - INFO - {MESSAGE}\n",
    "json_lines": f'{{"time": "%s", "level": "INFO", "name": "orders.stock", "message": "{MESSAGE}", "http": {{"ms": 4}}}}\n',
    "alternating": f"%s INFO orders.stock {MESSAGE}\n",
    "syslog": "%s host-1 sshd[%d]: session opened for user deploy\n",
    "csv": f"%s,INFO,orders.stock,{MESSAGE}\n",
    "shipped": f'{{"stream": "stdout", "log": "%s INFO orders.stock {MESSAGE}", "time": "2026-11-23T02:13:20Z"}}\n',
    "short": "%s %d\n",
    "postgresql": f"%s UTC [412] LOG:  duration: 0.412 ms  statement: {MESSAGE}\n",
    "nginx": '10.0.0.7 - - [%s +0000] "POST /orders/%d HTTP/1.1" 200 612 "https://shop.example/cart" "Mozilla/5.0 (X11)"\n',
}
#: The layouts that have an ordinary time instead of a timestamp.
ORDINARY = {
    "postgresql": lambda time: time.isoformat(" ", "milliseconds").removesuffix("+00:00"),
    "nginx": lambda time: f"{time:%d/%b/%Y:%H:%M:%S}",
    "syslog": lambda time: f"{time:%b %d %H:%M:%S}",
    "python": lambda time: f"{time:%Y-%m-%d %H:%M:%S,%f}"[:-3],
    "json_lines": lambda time: time.isoformat(),
    "csv": lambda time: time.isoformat(),
}
#: The limits relative to ``sort``, if all files have this layout.
LIMITS = {"nginx": 8, "python": 11, "json_lines": 14, "alternating": 13, "syslog": 35, "csv": 35, "shipped": 19}
TRACEBACK = (
    'Traceback (most recent call last):\n  File "stock.py", line 7, in reserve\n    take(article)\nKeyError: 7\n'
)


def measure(*, megabytes: float, layouts: str, seed: int, lnav: int = 0) -> Table:
    """Write the logs, and let both commands sort them. ``layouts`` are names of ``LAYOUTS``, which the files take in turn."""
    table = Table("merge_speed", "merging ten logs", {"megabytes": megabytes, "layouts": layouts, "seed": seed})
    chosen = layouts.split(",")
    if not set(chosen) <= LAYOUTS.keys():
        raise ValueError(f"the layouts are {', '.join(LAYOUTS)}, got {layouts}")
    with tempfile.TemporaryDirectory() as folder:
        paths = [Path(folder, f"service-{number}.log") for number in range(FILES)]
        for number, path in enumerate(paths):
            _write(path, chosen[number % len(chosen)], megabytes * 1e6 / FILES, random.Random(seed + number))
        sort_s, _, sort_lines = _cost(["sort", *map(str, paths)])
        merge_s, merge_mib, merge_lines = _cost([sys.executable, "-m", "flocktime", "merge", folder])
        lnav_s = _lnav_s(folder, paths, sort_lines) if lnav else None
    table.add("lines", sort_lines)
    table.add("lines that merge has lost or added", abs(merge_lines - sort_lines), most=0)
    table.add("CPU time of LC_ALL=C sort", sort_s, "s")
    table.add("CPU time of flocktime merge", merge_s, "s")
    usual_limit = 5 if {"kubectl", *ORDINARY}.intersection(chosen) else 3
    table.add("  relative to sort", merge_s / sort_s, most=LIMITS.get(layouts, usual_limit))
    if lnav_s is not None:
        table.add("  relative to lnav", merge_s / lnav_s, most=1)
    table.add("memory of flocktime merge", merge_mib, "MiB", most=200)
    return table


def _write(path: Path, layout: str, size: float, draw: random.Random) -> None:
    node, time_us, written = draw.getrandbits(48), START_US, 0
    with path.open("w", encoding="ascii") as file:
        if layout == "csv":
            file.write("time,level,logger,message\n")
        while written < size:
            time_us += draw.getrandbits(10)
            late_us = draw.getrandbits(8)  # as from another thread
            timestamp = Timestamp(time_us - late_us, node=node)
            shown = ORDINARY[layout](timestamp.to_datetime()) if layout in ORDINARY else timestamp
            line = LAYOUTS[layout] % (shown, draw.getrandbits(16))
            if layout == "alternating":
                line += LAYOUTS["nginx"] % (ORDINARY["nginx"](timestamp.to_datetime()), draw.getrandbits(16))
            written += file.write(line + TRACEBACK if draw.random() < 0.01 else line)


def _lnav_s(home: str, paths: list[Path], lines: int) -> float:
    """The CPU seconds of lnav, which needs a description of each JSON layout in its home directory."""
    layout = {
        "json": True,
        "timestamp-field": "time",
        "level-field": "level",
        "body-field": "message",
        "hide-extra": True,
    }
    shown = {"line-format": [{"field": "time"}, " ", {"field": "message"}]}
    formats = Path(home, ".lnav/formats/installed")
    formats.mkdir(parents=True)
    (formats / "orders.json").write_text(json.dumps({"orders_log": layout | shown}), encoding="ascii")
    seconds, _, printed = _cost(["env", f"HOME={home}", "lnav", "-n", *map(str, paths)])
    if printed < 0.9 * lines:
        raise HarnessError(f"lnav has printed only {printed} of {lines} lines, so it does not merge this layout")
    return seconds


def _cost(command: list[str]) -> tuple[float, float, int]:
    """The CPU seconds of a command, its peak memory in MiB, and the number of lines that it prints."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, env={**os.environ, "LC_ALL": "C"}) as process:
        output = process.stdout
        assert output is not None
        lines = sum(chunk.count(b"\n") for chunk in iter(lambda: output.read(1 << 20), b""))
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise HarnessError(f"{' '.join(command[:4])} has failed")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024, lines


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark from the command line."""
    return run(
        "merge_speed", __doc__, measure, arguments, megabytes=1000.0, layouts="text,json,middle,logfmt", seed=1, lnav=0
    )


if __name__ == "__main__":
    sys.exit(main())
