"""What each module offers, and that it offers nothing else."""

from __future__ import annotations

import ast
import importlib
import importlib.util
import os
import re
import sys
from importlib import metadata
from pathlib import Path
from types import ModuleType
from typing import get_type_hints, is_protocol

import pytest

import flocktime
from flocktime.stream import Stream
from tests.interpreters import run_python
from tests.public_modules import NAMED_BY_PICKLES, imported, public_modules

PACKAGE = Path(flocktime.__file__).parent


def _module_or_skip(name: str) -> ModuleType:
    try:
        return imported(name)
    except ModuleNotFoundError as missing:
        if str(missing.name).startswith("flocktime"):
            raise
        pytest.skip(f"{missing.name} is not installed")


@pytest.mark.parametrize("name", public_modules())
def test_all_is_complete_and_true(name: str) -> None:
    """Every public module has an ``__all__``; all in it exists, and what is public and made here is in it."""
    module = _module_or_skip(name)
    exported = module.__all__
    assert len(set(exported)) == len(exported)
    for each in exported:
        assert hasattr(module, each), f"{name}.{each} does not exist"
    made_here = {
        each
        for each, value in vars(module).items()
        if not each.startswith("_") and getattr(value, "__module__", None) == name and callable(value)
    }
    assert made_here <= set(exported), f"{name} forgets {sorted(made_here - set(exported))}"


@pytest.mark.parametrize("name", public_modules())
def test_users_see_no_private_module(name: str) -> None:
    """Tracebacks and the default ``repr`` show a class's module. That module is public, or pickles need it."""
    module = _module_or_skip(name)
    classes = [value for each in module.__all__ if isinstance(value := getattr(module, each), type)]
    classes = [kind for kind in classes if not is_protocol(kind)]  # A protocol has no instances.
    shown = [kind for kind in classes if issubclass(kind, BaseException) or kind.__repr__ is object.__repr__]
    assert [kind for kind in shown if kind.__module__ not in {*public_modules(), *NAMED_BY_PICKLES}] == []


@pytest.mark.parametrize("annotated", [flocktime.EventBuffer, Stream.__init__])
def test_annotations_can_be_resolved(annotated: object) -> None:
    """Libraries for configuration and dependency injection read the annotations at run time."""
    assert get_type_hints(annotated)


def test_dir_lists_what_is_imported_late() -> None:
    """``dir(flocktime)`` has all public names from the start, and not ``TYPE_CHECKING``."""
    program = (
        "import flocktime; print(*(set(flocktime.__all__) - set(dir(flocktime))), 'TYPE_CHECKING' in dir(flocktime))"
    )
    done = run_python("-P", "-c", program)
    assert done.stdout == "False\n"


def test_the_version_is_one() -> None:
    """A version of numbers, which the metadata of the installed package repeats."""
    assert re.fullmatch(r"\d+\.\d+\.\d+([a-z]+\d+)?", flocktime.__version__)
    try:
        installed = metadata.distribution("flocktime")
    except metadata.PackageNotFoundError:
        return  # run from the source tree
    if Path(str(installed.locate_file("flocktime/__init__.py"))) == Path(flocktime.__file__):
        assert installed.version == flocktime.__version__


def test_the_backend_is_what_was_asked_for() -> None:
    """``FLOCKTIME_PURE=1`` gives the pure one; else the compiled one, where it was built."""
    core_is_there = importlib.util.find_spec("flocktime._core") is not None
    expected = "compiled" if core_is_there and os.environ.get("FLOCKTIME_PURE") != "1" else "pure"
    assert expected == flocktime.BACKEND
    implementation = "flocktime._core" if expected == "compiled" else "flocktime._pure"
    assert sys.modules[implementation].Clock is flocktime.Clock


def test_stubs_and_fallback_offer_the_same() -> None:
    """The compiled backend has all names of the pure-Python one, and those of flocks, the simulator and traces."""
    stubs, fallback = (_all_of(PACKAGE / path) for path in ("_core.pyi", "_pure/__init__.py"))
    assert fallback == [
        *("Clock", "EventBuffer", "ManualSource", "SkewedSource", "Timestamp", "correction"),
        *(
            "keyed_lines",
            "keys_in_place",
            "new_frozen",
            "read_ordinary",
            "remove_ordinary",
            "sort_keyed",
            "without_keys",
        ),
    ]
    assert set(stubs) == {
        *fallback,
        *("IS_DEBUG_BUILD", "FlockMember", "FlockSource", "simulate"),
        *("read_calls", "read_edges", "write_moved"),
    }


def _all_of(path: Path) -> list[str]:
    """The ``__all__`` of a module, read without importing it."""
    for node in ast.parse(path.read_text(encoding="utf-8")).body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            return [str(name) for name in ast.literal_eval(node.value)]
    raise AssertionError(f"{path} has no __all__")
