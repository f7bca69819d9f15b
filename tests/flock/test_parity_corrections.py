"""``correction`` on both backends."""

from __future__ import annotations

from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from tests.parity import on_both
from tests.reach import sometimes

# Most clocks are close together, so that votes fall inside and outside of the gate.
offsets = st.sampled_from([0.0, 0.0, 300.0, 5e3, 5e4, 5e5, -5e5, 3.6e9]).flatmap(
    lambda middle: st.floats(middle - 400.0, middle + 400.0)
)
rates = st.none() | st.floats(-300.0, 300.0)
votes = st.lists(st.tuples(offsets, st.floats(0.0, 1000.0), rates), max_size=12)
garbage = st.sampled_from([float("nan"), float("inf"), 1e300, -1.0, "1", None, True, (), 7])


@given(
    votes=votes,
    options=st.fixed_dictionaries(
        {},
        optional={
            "rate_ppm": st.floats(-200.0, 200.0),
            "synchronised": st.booleans(),
            "os_offset_us": offsets,
            "max_drift": st.floats(0.001, 5000.0),
        },
    ),
)
@example(votes=[], options={})
def test_equal_results(votes: list[Any], options: dict[str, Any]) -> None:
    """Equal votes give equal corrections, to the last bit."""
    how, result = on_both(lambda backend: tuple(backend.correction(votes, **options)))
    assert how == "returned"
    assert len(result[-1]) == len(votes)


@given(
    votes=garbage | st.lists(garbage | st.tuples(garbage, garbage, garbage), max_size=2),
    options=st.dictionaries(st.sampled_from(["rate_ppm", "synchronised", "os_offset_us", "max_drift"]), garbage),
)
@example(votes=[], options={})
def test_equal_errors(votes: Any, options: dict[str, Any]) -> None:
    """Invalid arguments raise the same error."""
    how, _ = on_both(lambda backend: tuple(backend.correction(votes, **options)))
    sometimes(how == "raised", "an argument is refused")


def test_results_have_the_same_class_and_fields() -> None:
    """The compiled backend creates a complete ``Correction``, although it does not call the constructor."""
    how, text = on_both(lambda backend: repr(backend.correction([(1.0, 2.0, None), (3, 4, 5)], rate_ppm=1.0)))
    assert how == "returned"
    assert text.startswith("Correction(offset_us=")
