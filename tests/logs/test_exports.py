"""``flocktime merge`` on exports: messages that resemble a traceback, and time columns with unusual names."""

import pytest

from tests.logs.samples import TICKS, at, stamped, steps


@pytest.mark.parametrize(
    ("text", "fraction", "continues"),
    [
        ("Response: 200", "9000", False),
        ("", "9000", False),
        ("Subject: hi", "0009", True),
        ("KeyError: 1", "9000", True),
    ],
)
def test_a_label_keeps_its_own_time(merge, text, fraction, continues):
    """Unlike an exception, a label or an empty message continues a record only if both were written at once."""
    lines = [
        "orders-1  | 2026-03-14T09:15:02.000000000Z asking",
        "stock-1   | 2026-03-14T09:15:02.000500000Z reserving",
        f"orders-1  | 2026-03-14T09:15:02.{fraction}00000Z {text}",
    ]
    output = merge("--no-prefix", log=lines)[1].decode().splitlines()
    assert output.index(lines[2]) == (1 if continues else 2)


def test_a_label_stays_with_its_exception(merge):
    """Both were written at once, although later than their record."""
    lines = [
        "orders-1  | 2026-03-14T09:15:02.000000000Z request failed",
        "stock-1   | 2026-03-14T09:15:02.001000000Z reserving",
        "orders-1  | 2026-03-14T09:15:02.002020000Z org.postgresql.util.PSQLException: duplicate",
        "orders-1  | 2026-03-14T09:15:02.002040000Z Detail: key",
    ]
    assert merge("--no-prefix", log=lines)[1].decode().splitlines()[-1] == lines[1]


@pytest.mark.parametrize(
    ("message", "continues"),
    [
        ("NotFound: order 7\n    at find (orders.js:1:1)", True),
        ("\njava.lang.Throwable: closed\n\tat a.B.c(B.java:1)", True),
        ("\njava.lang.IllegalStateException: closed", True),
        ("\n\nTraceback (most recent call last):", True),
        ('Response: {\n  "status": 200', False),
        ("\nResponse: 200", False),
    ],
)
def test_a_stack_trace_may_begin_like_a_label(merge, message, continues):
    """The source's next lines show whether a label or an empty line belongs to the previous record."""
    lines = [
        "orders-1  | 2026-03-14T09:15:02.000000000Z request failed",
        "stock-1   | 2026-03-14T09:15:02.001000000Z reserving",
        *(f"orders-1  | 2026-03-14T09:15:02.005000000Z {text}" for text in message.splitlines()),
    ]
    lines.insert(3, "stock-1   | 2026-03-14T09:15:02.005000000Z reserved")
    output = merge("--no-prefix", log=lines)[1].decode().splitlines()
    assert output[-2 if continues else 1] == lines[1]


def test_a_column_of_times_needs_no_usual_name(merge):
    """The only column of times places the rows, without a note about the choice."""
    rows = [f"/order,{at(step):%F %T},paid ~{step}" for step in (7, 5, 3, 1)]
    code, output, notes = merge(export=["path,TimeUTC,message", *rows], ticks=TICKS)
    assert (code, steps(output)) == (0, list(range(9)))
    assert "column" not in notes


def test_a_note_names_the_chosen_column(merge):
    """The first of several columns applies, and the note's remedy selects another."""
    rows = [f"{at(step)},{at(8 - step)},paid ~{step}" for step in (1, 3, 5)]
    _, output, notes = merge(export=['"Sent.At",Due.At,message', *rows])
    assert steps(output) == [1, 3, 5] and "by the column 'Sent.At', not by 'Due.At'" in notes
    _, output, notes = merge(export=["Sent.At,timestamp,message", *rows])
    assert steps(output) == [5, 3, 1] and "column" not in notes


@pytest.mark.parametrize("details", [0, 3])
@pytest.mark.parametrize("kind", ["detected", "format", "timestamp"])
def test_times_in_messages_win_against_an_unlisted_column(merge, kind, details):
    """An unrelated column moves no row, even if most rows only continue a record."""
    rows = ["expires,message"]
    for step in (1, 3, 5, 7):
        message = {
            "detected": f"{at(step):%F %T} INFO ~{step}",
            "format": f"{at(step):%Y%m%d-%H%M} ~{step}",
            "timestamp": stamped(step),
        }[kind]
        rows += [f"{at(99 - step)},{message}", *[f"{at(50 - step)},detail ~{step}"] * details]
    options = ["--time-format", "export=%Y%m%d-%H%M"] if kind == "format" else []
    code, output, notes = merge(*options, export=rows, ticks=TICKS)
    assert (code, steps(output)) == (0, sorted([*range(9), *[1, 3, 5, 7] * details]))
    assert ("by the times in their messages, not by 'expires'" in notes) == (kind == "detected")
