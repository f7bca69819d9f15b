"""The pipeline with eight producer threads runs, and notices wrong results."""

import sys
from types import SimpleNamespace

import pytest
from benches.python.pipeline_threads import checked_count, run_pipeline


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_a_short_run():
    """All events are counted, even if the threads' shares are unequal."""
    assert run_pipeline(1003).counted == 1003


@pytest.mark.parametrize("windows", [[[0, 1], [2]], [[0, 1], [1, 3]], [[0, 2], [1, 3]]])
def test_wrong_windows(windows):
    """A run that loses, repeats or reorders an event gets no figure."""
    panes = [SimpleNamespace(key=0, value={"events": len(numbers), "numbers": sum(numbers)}) for numbers in windows]
    with pytest.raises(ValueError, match=r"do not continue|the windows contain"):
        checked_count(panes, [4])
