"""The skew of real processes on the loopback, beside busy processes, and in a bad network."""

from __future__ import annotations

import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile, spread_us
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.cluster import TestCluster, member_configs, pause
from tests.campaigns.flock.compared import add_synchronised, compare
from tests.campaigns.flock.relay import Conditions, relay
from tests.interpreters import Python

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.campaigns.flock.options import Options

__all__ = ["busy", "headers", "loopback", "relayed", "settled"]

SETTLED_NS = 1_000_000
CONDITIONS = Conditions(delay_ms=1.0, jitter_ms=0.5, loss=0.05)
#: Computes until its standard input ends.
COMPUTE = "import threading, sys, os\nthreading.Thread(target=lambda: (sys.stdin.read(), os._exit(0))).start()\nwhile True: pass"


def loopback(options: Options) -> Table:
    """16 members on the loopback of an idle machine."""
    return _measured(options, Table("loopback", "real processes on the loopback", _settings(options)), 50.0)


def busy(options: Options) -> Table:
    """The same beside two busy processes."""
    table = Table("busy", "real processes on the loopback beside two busy ones", _settings(options))
    return _measured(options, table, 50.0, busy_processes=2)


def relayed(options: Options) -> Table:
    """The same through a relay with 1 ms +- 0.5 ms delay each way and 5 % loss."""
    table = Table("relay", "real processes through a relay, 1 ms +- 0.5 ms each way, 5 % loss", _settings(options))
    return _measured(options, table, 300.0, conditions=CONDITIONS)


def headers(options: Options) -> Table:
    """The same without sockets: packets travel in the headers of four HTTP requests a second."""
    table = Table("headers", "real processes that synchronise by HTTP headers only", _settings(options))
    return _measured(options, table, 500.0, http=True)


def _settings(options: Options) -> dict[str, object]:
    return options.settings("members", "settle_s", "seconds")


def _measured(
    options: Options,
    table: Table,
    p99_us: float,
    *,
    conditions: Conditions | None = None,
    busy_processes: int = 0,
    http: bool = False,
) -> Table:
    rng = options.random()
    with ExitStack() as stack:
        cluster = stack.enter_context(TestCluster())
        for _ in range(busy_processes):
            stack.enter_context(_busy())
        cluster.start(*member_configs(options.members, rng, round=options.round_s, http=http))
        relaying = None
        if conditions is not None:
            relaying, ports = relay(cluster.addresses, conditions, options.seed)
            stack.callback(relaying.close)
            for name, found in ports.items():
                cluster.ask(name, "peers", peers=list(found.values()))
        else:
            cluster.connect()
        close_s = settled(cluster, options.settle_s)
        compared = compare(cluster, options.seconds, rng)
        spread_us(table, "pairwise skew", compared.ns, p99=p99_us)
        table.add("all within 1 ms after", close_s, "s", most=30.0 * max(1.0, options.round_s))
        add_synchronised(table, cluster.sample().states.values(), options.members)
        half = cluster.half_delays_us()
        table.add("half the least delay, median", quantile(half, 50), "us")
        compared.add_to(table)
        table.add("measurement error, p99", quantile(compared.errors_ns, 99) / 1e3, "us", most=p99_us / 10)
        if http:
            total = sum((Counter(one) for one in cluster.ask_all("http_counts").values()), Counter[str]())
            table.remarks.append("headers: " + ", ".join(f"{name} {count}" for name, count in total.items()))
        if relaying is not None:
            counts = relaying.ask("counts")
            table.remarks.append("the relay: " + ", ".join(f"{name} {value:g}" for name, value in counts.items()))
    return table


def settled(cluster: TestCluster, settle_s: float) -> float:
    """Wait until all members are synchronised within a millisecond, and until ``settle_s`` is over.

    Returns the seconds until they were that close. After the time limit, prints the reason to standard error and returns NaN.
    """
    begin, timeout_s = time.monotonic(), max(settle_s, 60.0)
    try:
        close_s, _ = cluster.wait_for(lambda instant: instant.max_skew_ns() < SETTLED_NS, timeout_s, every_s=0.2)
        cluster.wait_for(lambda instant: set(instant.states.values()) == {"synchronised"}, timeout_s, every_s=0.2)
    except HarnessError as failure:
        print(failure, file=sys.stderr)
        return float("nan")
    pause(settle_s - (time.monotonic() - begin))
    return close_s


@contextmanager
def _busy() -> Iterator[None]:
    """Run a busy process."""
    process = Python("-c", COMPUTE, stdin=subprocess.PIPE)
    try:
        yield
    finally:
        process.kill()
        process.communicate()
