"""Runs ``tail`` on a scene with both backends."""

from flocktime._backend import BACKEND
from flocktime.replay import Limits, slow_calls
from flocktime.replay._tail.calls import ServiceNames, calls_in_lines
from flocktime.replay._tail.slow_calls import evaluated


def tail(scene, folder):
    """Return the result of the Python reader, after checking that the compiled reader agrees."""
    path = scene.written(folder)
    found = slow_calls([path], limits=Limits())
    if BACKEND == "compiled":
        # ``slow_calls`` would not pass such a small file to the compiled reader.
        names = ServiceNames()
        requests, notes = calls_in_lines([path], names=names)
        compiled = evaluated(requests, names, notes, [])
        assert set(compiled.calls) == set(found.calls)
        assert compiled.costs_most == found.costs_most
        assert compiled.notes == found.notes
    return found
