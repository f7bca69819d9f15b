"""Subinterpreters, in which mod_wsgi and uWSGI run the applications of one process."""

from __future__ import annotations

import pytest

from flocktime import BACKEND
from tests.interpreters import run_python

pytestmark = pytest.mark.processes

PROGRAM = """
import os, sys
kind = sys.argv[1]
try:
    import _interpreters as interpreters
    create = lambda: interpreters.create(kind)
except ImportError:
    import _xxsubinterpreters as interpreters
    create = lambda: interpreters.create(isolated=kind == "isolated")

APPLICATION = '''
import os
from datetime import timedelta
try:
    from flocktime import Clock, DriftError
except ImportError as refusal:
    os.write(1, f"{refusal}\\\\n".encode())
else:
    clock = Clock()
    try:
        clock.update(clock.now() + timedelta(days=1))
    except DriftError:
        os.write(1, b"works\\\\n")
'''
interpreters.run_string(create(), APPLICATION)
exec(APPLICATION)
interpreters.run_string(create(), APPLICATION)
os._exit(0)
"""


@pytest.mark.parametrize("kind", ["legacy", "isolated"])  # those of mod_wsgi; those of ``concurrent.interpreters``
def test_a_subinterpreter_works_or_refuses_the_import(kind: str) -> None:
    """The compiled backend refuses the import with a remedy, and the main interpreter is not affected. The pure-Python
    backend works everywhere."""
    finished = run_python("-c", PROGRAM, kind)
    first, main, second = finished.stdout.splitlines()
    assert (main, first) == ("works", second)
    if BACKEND == "compiled":
        assert "WSGIApplicationGroup %{GLOBAL}" in first
    else:
        assert first == "works"
