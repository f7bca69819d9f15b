"""Small programs over the public API. Each public generator here is a program, and yields pairs ``(label, result)``.

A program is deterministic. It yields no message, no ``repr`` and no number of a flock simulation, and it yields the
attributes of an object one by one, because later versions may add more.
"""

from __future__ import annotations

import os
import pickle
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource
from tests.interpreters import run_python

Results = Iterator[tuple[str, object]]

START_US = 1_772_366_400_000_000  # 2026-03-01 12:00 UTC


@dataclass
class Raised:
    """The result of a call that has raised an error: the name of its class, and the built-in classes that catch it."""

    error: Exception

    def __repr__(self) -> str:
        own, *bases = type(self.error).__mro__[:-3]  # All errors end with Exception, BaseException and object.
        built_in = sorted(base.__name__ for base in bases if base.__module__ == "builtins")
        return " < ".join([f"raises {own.__name__}", *built_in])


def attempt(function: Callable[..., object], *arguments: object, **options: object) -> object:
    """Return the result of a call, or the error that it raises."""
    try:
        return function(*arguments, **options)
    except Exception as error:
        return Raised(error)


def in_new_process(*parts: Callable[[], Results]) -> Results:
    """Run these generators in one new process, without the variables of ``instrument``, and yield their results."""
    code = (
        "import pickle, sys\n"
        "results = [result for part in pickle.load(sys.stdin.buffer) for result in part()]\n"
        "pickle.dump(results, sys.stdout.buffer)"
    )
    variables = {f"FLOCKTIME_{name}" for name in ("PEERS", "KEY", "PAGE", "LISTEN", "WAIT")}
    environment = {name: value for name, value in os.environ.items() if name not in variables}
    done = run_python("-P", "-c", code, text=False, input=pickle.dumps(parts), env=environment)
    yield from pickle.loads(done.stdout)


def attributes(value: object, names: str) -> dict[str, object]:
    """The attributes of an object, or of the error of a call. ``names`` is separated by spaces."""
    owner = value.error if isinstance(value, Raised) else value
    return {name: getattr(owner, name) for name in names.split()}


def renamed(value: object, present: str, former: str) -> Any:
    """An attribute that has another name in the first release."""
    return getattr(value, present if hasattr(value, present) else former)


def manual_clock(**options: Any) -> Clock:
    """A clock of node 1 that stands at ``START_US``."""
    return Clock(node=1, source=ManualSource(start_us=START_US), **options)


def later_clock() -> Clock:
    """A clock of node 2 that stands a quarter of a second after ``START_US``."""
    return Clock(node=2, source=ManualSource(start_us=START_US + 250_000))


def at(seconds: float, node: int = 2, epoch: int = 0) -> Timestamp:
    """A timestamp so many seconds after ``START_US``."""
    return Timestamp(START_US + round(seconds * 1_000_000), node=node, epoch=epoch)
