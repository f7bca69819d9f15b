"""Runs programs that call ``instrument``, and waits for its notices."""

from __future__ import annotations

import threading
from textwrap import dedent

from tests.interpreters import environment, run_python


def run(program, cwd=None, **variables):
    """Run a program in a new interpreter, and return its log."""
    done = run_python("-c", dedent(program), env=environment(**variables), cwd=cwd)
    return done.stderr


def wait_for_notices():
    for thread in threading.enumerate():
        if thread.name in ("flocktime-log", "flocktime-lookup"):
            thread.join(60)
