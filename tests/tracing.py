"""Counts and interrupts the steps of Python code, the same on every machine."""

from __future__ import annotations

import dis
import gc
import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any


def count_steps(call: Callable[..., object], *arguments: object) -> int:
    """The number of Python lines that run in a call: a measure of work that is the same on every machine."""
    steps = 0

    def count(_: FrameType, event: str, __: Any) -> Any:
        nonlocal steps
        steps += event == "line"
        return count

    before = sys.gettrace()
    sys.settrace(count)
    try:
        call(*arguments)
    finally:
        sys.settrace(before)
    return steps


class Interrupter:
    """A trace function that interrupts a part of the package once, at a point where the interpreter runs signal handlers.

    They are the beginnings of functions, jumps back, and the ends of calls, but not of those of functions in Python.
    A ``part`` such as ``"/asyncio/"`` is a folder outside the package.

    Attributes:
        left: how many such points are before that one; then -1.
    """

    def __init__(self, part: str, left: int, interrupt: Callable[[], None]) -> None:
        self.left = left
        self._folder, self._interrupt = part if part.startswith("/") else f"/flocktime/{part}/", interrupt
        self._before: dict[FrameType, str] = {}
        self._was_python = False

    def __call__(self, frame: FrameType, event: str, _: Any) -> Any:
        if event in {"call", "return"}:
            self._was_python = True
        if self._folder not in frame.f_code.co_filename.replace(os.sep, "/") or self.left < 0:
            return None
        frame.f_trace_opcodes = True
        instruction = dis.opname[frame.f_code.co_code[frame.f_lasti]]
        is_point = event == "call" and instruction == "RESUME"  # not if a generator is closed
        if event == "opcode":
            last, self._before[frame] = self._before.get(frame, ""), instruction
            is_call = last.startswith("CALL") and not last.startswith("CALL_INTRINSIC")  # which runs no handlers
            is_end_of_call = is_call and (last == "CALL_FUNCTION_EX" or not self._was_python)
            self._was_python = False
            is_point = is_end_of_call or last == "JUMP_BACKWARD"
        if is_point:
            self.left -= 1
            if self.left < 0:
                self._before.clear()  # the frames refer to the objects of the package
                self._interrupt()
        return self


def interrupters(part: str, interrupt: Callable[[], None], *, least: int, step: int = 1) -> Iterator[Interrupter]:
    """Yield an ``Interrupter`` for each point until a run ends uninterrupted. Fail unless it has over ``least`` points."""
    at = 0
    while True:
        print(f"interrupting at point {at}")  # pytest shows this line if the test fails
        interrupter = Interrupter(part, at, interrupt)
        gc.disable()  # Otherwise the finalisers of earlier runs would be interrupted too.
        try:
            yield interrupter
        finally:
            gc.enable()
        at += step
        if interrupter.left >= 0:
            break
    assert at > least


def interrupt() -> None:
    raise KeyboardInterrupt


def again(interrupter: Interrupter, function: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    """Call a function once more if it is interrupted."""

    # If a trace function raises inside an exception handler, Python goes on treating that handler's exception as the current one,
    # which later tests would see. A generator keeps the current exception to itself.
    def calls() -> Iterator[Any]:
        sys.settrace(interrupter)
        try:
            result = function(*arguments, **options)
        except KeyboardInterrupt:
            sys.settrace(None)
            result = function(*arguments, **options)
        finally:
            sys.settrace(None)
        yield result

    return next(calls())
