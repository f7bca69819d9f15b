"""Starts Redis, three services with wrong clocks and a collector. It kills the collector once, and prints the results."""

from __future__ import annotations

import json
import multiprocessing
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from multiprocessing.queues import Queue
from pathlib import Path
from tempfile import TemporaryDirectory

from collector import QUERIES, collect
from service import Request, serve

#: The error of each host's clock, in seconds. By these clocks, an order is billed before it is received.
SKEW = {"orders": 0.2, "stock": 0.05, "billing": -0.2}


def main() -> None:
    if not shutil.which("redis-server"):
        sys.exit(
            "redis-server was not found. Install Redis 7 or newer: 'sudo apt install redis-server' or 'brew install redis'."
        )
    with TemporaryDirectory() as folder, redis_server(Path(folder)) as url, ExitStack() as services:
        print(f"Started Redis at {url}.")
        calls: list[Queue[Request]] = [multiprocessing.Queue() for _ in range(len(SKEW) + 1)]
        for index, (name, skew_s) in enumerate(SKEW.items()):
            services.enter_context(process(serve, url, name, skew_s, calls[index], calls[index + 1]))
            print(f"Started the service '{name}', whose clock is wrong by {skew_s:+} s.")

        def place(*orders: int) -> None:
            for order in orders:
                calls[0].put((order, None))
                calls[-1].get(timeout=60)

        file = Path(folder, "results.db")
        with closing(sqlite3.connect(file)) as db:
            with process(collect, url, file):
                print("Started the collector. Placing orders 1 to 4.")
                place(1, 2)
                wait_for_orders(db, "paths", 2)
                place(3, 4)
            print("Killed the collector before it stored orders 3 and 4. Placing orders 5 and 6.")
            place(5, 6)
            with process(collect, url, file):
                print("Started a new collector. It waits 15 s for the old collector's lease to expire ...\n")
                for name in QUERIES:
                    wait_for_orders(db, name, 6)
            print_results(db)
            print_progress(db)


def print_results(db: sqlite3.Connection) -> None:
    for order, text in db.execute("SELECT key, value FROM paths ORDER BY key, window_start"):
        print(f"order {order}: {' -> '.join(json.loads(text)['path'])}")
    print()
    windows = db.execute("SELECT time(window_start), time(window_end), value FROM latency ORDER BY window_start")
    for start, end, text in windows:
        value = json.loads(text)
        print(f"{start} to {end} UTC: {value['n']} events, p95 latency {value['p95']:.0f} ms")


def print_progress(db: sqlite3.Connection) -> None:
    print()
    progress = "SELECT table_name, time(complete_until), records, late, bad FROM flocktime_progress ORDER BY table_name"
    for name, until, records, late, bad in db.execute(progress):
        print(f"The table '{name}' is complete until {until} UTC: {records} events read, {late} late, {bad} bad.")


def wait_for_orders(db: sqlite3.Connection, name: str, orders: int) -> None:
    """Wait until the table of a query includes the events of this many orders."""
    deadline = time.monotonic() + 90
    while stored_events(db, name) < orders * len(SKEW):
        if time.monotonic() > deadline:
            sys.exit(f"The query {name!r} has not counted {orders} orders within 90 s.")
        time.sleep(0.1)


def stored_events(db: sqlite3.Connection, name: str) -> int:
    if not db.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [name]).fetchall():
        return 0  # The collector creates the table.
    return sum(json.loads(text)["n"] for (text,) in db.execute(f"SELECT value FROM {name}"))


@contextmanager
def process(function: Callable[..., None], *arguments: object) -> Iterator[None]:
    """Run a function in another process, and kill that process when the block ends."""
    child = multiprocessing.Process(target=without_ctrl_c, args=(function, *arguments))
    child.start()
    try:
        yield
    finally:
        child.kill()
        child.join()


def without_ctrl_c(function: Callable[..., None], *arguments: object) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # The parent handles it, and kills its children.
    function(*arguments)


@contextmanager
def redis_server(folder: Path) -> Iterator[str]:
    """Run Redis on a free loopback port, and yield its URL."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = f"redis-server --bind 127.0.0.1 --port {port} --appendonly yes --appendfsync always"
    log = folder / "redis.log"
    with log.open("w") as output, subprocess.Popen(command.split(), cwd=folder, stdout=output) as server:
        try:
            while "Ready to accept connections" not in log.read_text():
                if server.poll() is not None:
                    sys.exit(f"Redis did not start:\n{log.read_text()}")
                time.sleep(0.05)
            yield f"redis://127.0.0.1:{port}"
        finally:
            server.kill()


if __name__ == "__main__":
    multiprocessing.set_start_method("spawn")  # An open SQLite connection must not cross a fork.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("Stopped.")
