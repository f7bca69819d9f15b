"""Runs programs that call ``instrument``, finds an address for their flock member, and waits for its notices."""

from __future__ import annotations

import threading
from ipaddress import IPv4Address
from textwrap import dedent

from flocktime import Flock
from tests.interpreters import environment, run_python


def run(program, cwd=None, **variables):
    """Run a program in a new interpreter, and return its log."""
    done = run_python("-c", dedent(program), env=environment(**variables), cwd=cwd)
    return done.stderr


def member_address():
    """A free address for ``FLOCKTIME_LISTEN``, on Linux.

    Its port is unbound until a member starts, and between two members. On 127.0.0.1, another test could get that port meanwhile,
    so each thread uses a loopback address of its own.
    """
    host = IPv4Address("127.128.0.0") + threading.get_native_id()
    with Flock(f"{host}:0") as placeholder:
        return placeholder.address


def wait_for_notices():
    for thread in threading.enumerate():
        if thread.name in ("flocktime-log", "flocktime-lookup"):
            thread.join(60)
