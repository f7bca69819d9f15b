"""The examples in the docstrings of both backends run."""

# pytest: slow

from __future__ import annotations

import doctest
import importlib
import inspect
import re
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch

import pytest

import flocktime
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.flock import correction
from flocktime.testing import ManualSource, SkewedSource
from tests.interpreters import run_python

KINDS = (Clock, EventBuffer, ManualSource, SkewedSource, Timestamp, correction)
NAMES = {kind.__name__: kind for kind in KINDS} | {"timedelta": timedelta}
DOCSTRINGS = {kind.__name__: inspect.getdoc(kind) or "" for kind in KINDS} | {
    f"{kind.__name__}.{name}": inspect.getdoc(getattr(kind, name)) or ""
    for kind in KINDS
    for name in dir(kind)
    if not name.startswith("_")
}


@pytest.mark.parametrize("name", [name for name, text in DOCSTRINGS.items() if ">>> " in text])
def test_the_examples_run(name: str) -> None:
    """Each example prints what it shows."""
    if name == "Clock.open" and flocktime.BACKEND == "pure":
        pytest.skip("the pure-Python backend has no host pages")
    examples = doctest.DocTestParser().get_doctest(DOCSTRINGS[name], dict(NAMES), name, None, 0)
    report: list[str] = []
    doctest.DocTestRunner(verbose=False, optionflags=doctest.IGNORE_EXCEPTION_DETAIL).run(examples, out=report.append)
    assert not report, "".join(report)


def test_every_public_member_is_documented() -> None:
    """``help()`` says something about each class, method and property."""
    assert [name for name, text in DOCSTRINGS.items() if not text] == []


@pytest.mark.parametrize("call", [Clock, Clock.open], ids=["Clock", "Clock.open"])
def test_every_option_of_a_clock_is_documented(call: Callable[..., Clock]) -> None:
    """The docstring has an entry for each parameter, alone or with others."""
    entries = re.findall(r"^    ([\w, ]+): ", inspect.getdoc(call) or "", re.MULTILINE)
    assert set(inspect.signature(call).parameters) <= set(", ".join(entries).split(", "))


def test_a_host_page_has_all_options_of_a_clock() -> None:
    """Only what the page itself decides is missing: its node id, and where its timestamps start."""
    missing = inspect.signature(Clock).parameters.keys() - inspect.signature(Clock.open).parameters.keys()
    assert missing == {"node", "last", "epoch"}


def modules_with_examples() -> Iterator[str]:
    """All modules that have examples, except those of the classes above."""
    package = Path(flocktime.__file__).parent
    for path in sorted(package.rglob("*.py")):
        parts = path.relative_to(package).with_suffix("").parts
        is_patching = "_instrument" in parts  # tests/instrument runs these examples
        if not parts[0].startswith("_") and not is_patching and ">>> " in path.read_text(encoding="utf-8"):
            yield ".".join(("flocktime", *parts)).removesuffix(".__init__")


@pytest.mark.parametrize("name", list(modules_with_examples()))
def test_the_examples_of_modules_run(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each example prints what it shows."""
    if flocktime.BACKEND == "pure" and name.split(".")[1] in {"flock", "simulation", "web"}:
        pytest.skip("the pure-Python backend has no flocks")
    monkeypatch.chdir(tmp_path)
    if name == "flocktime.integrations.prometheus":
        # The thread of ``record`` never ends. In this process, it would read the stand-ins of later tests.
        run_python("-c", f"from tests.package.test_docstrings import run_examples; run_examples({name!r})")
    else:
        run_examples(name)


def run_examples(name: str) -> None:
    module = importlib.import_module(name)
    source = inspect.getsource(module)
    # doctest passes over a class whose __module__ is the package that exports it.
    exported = {
        key: value
        for key, value in vars(module).items()
        if re.search(rf"\nclass {key}[(:]", source) and value.__module__ != name
    }
    with patch.object(module, "__test__", exported, create=True):
        result = doctest.testmod(module)
    assert result.attempted > 0
    assert result.failed == 0
