"""Times one run of an engine. As a program, this module does so for another process: see ``bytewax_process.py``.

The program runs on Python 3.12, without flocktime.
"""

from __future__ import annotations

import gc
import pickle
import sys
from collections.abc import Callable
from pkgutil import resolve_name
from time import process_time
from typing import BinaryIO

__all__ = ["timed"]


def timed[T](run: Callable[..., T], *arguments: object) -> tuple[T, float]:
    """Return the result of a function, and the CPU seconds that all threads of this process have spent on it."""
    gc.collect()
    start = process_time()
    result = run(*arguments)
    return result, process_time() - start


def _with_interned_keys(argument: object) -> object:
    """Intern the keys of a list of events, as they were before ``pickle``. Other keys would slow down each lookup."""
    if not isinstance(argument, list):
        return argument
    return [{sys.intern(key): value for key, value in event.items()} for event in argument]


def _reply(requests: BinaryIO) -> bytes:
    name, arguments = pickle.load(requests)
    arguments = tuple(map(_with_interned_keys, arguments))
    return pickle.dumps(timed(resolve_name(name), *arguments))


def _serve() -> None:
    """Answer each request on the standard input, until it is closed."""
    requests, replies = sys.stdin.buffer, sys.stdout.buffer
    sys.stdout = sys.stderr  # An engine's own output must not corrupt a reply.
    while requests.peek():
        replies.write(_reply(requests))
        replies.flush()


if __name__ == "__main__":
    _serve()
