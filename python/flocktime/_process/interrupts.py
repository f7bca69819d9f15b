"""Exceptions of signal handlers, such as the time limits of job queues. They are no errors of the interrupted function."""

from __future__ import annotations


def raise_interrupt(error: Exception) -> None:
    """Raise an exception again if it comes from a signal handler.

    Python gives a handler the frame that it interrupts, which is also its caller. No other function has that as an argument. An
    exception that another thread has set (``PyThreadState_SetAsyncExc``) looks like one of the interrupted function.
    """
    trace = error.__traceback__
    while trace is not None:
        frame, trace = trace.tb_frame, trace.tb_next
        caller, code, variables = frame.f_back, frame.f_code, frame.f_locals
        count = code.co_argcount + code.co_kwonlyargcount + bool(code.co_flags & 4)  # 4: it has *arguments
        for name in code.co_varnames[:count]:
            value = variables.get(name)
            last = value[-1] if type(value) is tuple and value else value
            if caller is not None and last is caller:
                raise error
