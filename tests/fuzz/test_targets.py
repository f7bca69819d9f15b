"""The fuzzers do not run in CI, so these tests keep their targets working."""

# pytest: slow

from textwrap import dedent

import pytest

from tests.fuzz import targets
from tests.interpreters import run_python


@pytest.mark.parametrize("name", targets.NAMES)
def test_a_target_accepts_its_seeds(name):
    """Each target has a process of its own, because it may replace parts of flocktime for good."""
    run_python(
        "-c",
        dedent(f"""
        from tests.fuzz import targets

        target = targets.load({name!r})
        seeds = list(target.seeds())
        assert seeds
        for seed in seeds:
            assert len(seed) <= target.MAX_LENGTH
            target.check(seed)
        """),
    )
