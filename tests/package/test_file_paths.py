"""Invalid paths, and text that cannot be encoded, are refused alike by both backends."""

from __future__ import annotations

import os
import pickle
import sys
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, ClockBoundError, PageError
from flocktime.cli.inspect.host_page import run
from flocktime.testing import ManualSource


def _with_clockbound(path: Any) -> Clock:
    return Clock(clockbound=path)


MAKERS = pytest.mark.parametrize("make", [Clock.open, _with_clockbound])


@MAKERS
@pytest.mark.parametrize("path", [3, b"page", 1.5, ["page"]])
def test_a_path_has_the_right_type(make: Any, path: object) -> None:
    """The error names the wrong type."""
    with pytest.raises(TypeError, match=f"must be a path, not {type(path).__name__}"):
        make(path)


@MAKERS
def test_an_empty_path_is_refused(make: Any) -> None:
    """The error names the argument."""
    with pytest.raises(ValueError, match="must not be empty, got ''"):
        make("")


@MAKERS
def test_a_nul_is_refused(make: Any) -> None:
    """No path can contain one."""
    with pytest.raises(ValueError, match="must not have a NUL in it, got "):
        make("pa\0ge")


@MAKERS
@pytest.mark.skipif(sys.platform == "win32", reason="paths of Windows may have lone surrogates")
def test_a_lone_surrogate_is_refused(make: Any) -> None:
    """No path can contain one, and the error does not come from the encoder."""
    with pytest.raises(ValueError, match="must be valid Unicode text, got ") as refused:
        make("pa\udfffge")
    assert type(refused.value) is ValueError


def test_text_for_people_may_have_lone_surrogates() -> None:
    """A name is kept as it is. In a reason, which goes to logs, a surrogate becomes ``?``."""
    clock = Clock(name="\udfff", source=ManualSource())
    clock.reset("why\udfff")
    clock.advance_epoch("\udfffwhy", force=True)
    assert (clock.name, clock.stats().last_reset, clock.stats().last_advance) == ("\udfff", "why?", "?why")
    assert repr(clock).isascii()


@pytest.mark.skipif(not hasattr(os, "mkfifo"), reason="this platform has no pipes with names")
def test_a_pipe_is_not_waited_for(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Opening a pipe for reading blocks until a process opens it for writing."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with pytest.raises(ClockBoundError):
        Clock(clockbound=pipe)
    assert run(str(pipe), as_json=False) == 2
    assert "it is a pipe" in capsys.readouterr().err


@pytest.mark.parametrize("kind", [PageError, ClockBoundError])
def test_errors_about_files_pickle(kind: type[PageError]) -> None:
    """The attributes of an ``OSError`` are kept, too."""
    error = pickle.loads(pickle.dumps(kind("no", path="there", reason="os", errno=2)))
    assert type(error) is kind
    assert (str(error), error.path, error.reason, error.errno, error.filename) == ("no", "there", "os", 2, "there")
