"""Formats a ``Comparison`` as text or as JSON."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterator
from typing import Final

from flocktime.cli._shared.console import escaped
from flocktime.cli.compare.comparison import Comparison
from flocktime.cli.compare.moments import text_of

WIDTH: Final = 85


def as_json(found: Comparison, exit_code: int) -> str:
    periods = [each._asdict() | {"start": text_of(each.start), "end": text_of(each.end)} for each in found.periods]
    examples = [
        {
            "key": each.key,
            "window_start": text_of(each.window_start),
            "window_end": text_of(each.window_end),
            "old": json.loads(each.old),
            "new": json.loads(each.new),
        }
        for each in found.examples
    ]
    document = {
        "old": found.old,
        "new": found.new,
        "periods": periods,
        "examples": examples,
        "earliest_cut": _optional(found.earliest_cut),
        "latest_cut": _optional(found.latest_cut),
        "cut": _optional(found.cut),
        "old_final_until": _optional(found.old_final_until),
        "may_old_stop": found.may_old_stop,
        "problem": found.problem,
        "warnings": found.warnings,
        "sql": found.sql,
        "exit_code": exit_code,
    }
    return json.dumps(document, indent=2)


def as_text(found: Comparison) -> str:
    paragraphs = ["\n".join(lines) for lines in (_counts(found), _examples(found), _cuts(found))]
    paragraphs += _advice(found)
    paragraphs.append(found.sql or "")
    return "\n\n".join(each for each in paragraphs if each)


def _counts(found: Comparison) -> Iterator[str]:
    if found.periods:
        yield f"{'Windows that end by':20} {'equal':>10} {'changed':>10} {'only old':>10} {'only new':>10}"
    for each in found.periods:
        yield f"{text_of(each.end):20} {each.equal:10,} {each.changed:10,} {each.only_old:10,} {each.only_new:10,}"


def _examples(found: Comparison) -> Iterator[str]:
    if found.examples:
        yield "Examples of changed rows:"
    for each in found.examples:
        key = "No key" if each.key is None else _shortened(each.key)
        yield f"  {key}, from {text_of(each.window_start)} to {text_of(each.window_end)}"
        yield f"    old: {_shortened(each.old)}"
        yield f"    new: {_shortened(each.new)}"


def _cuts(found: Comparison) -> Iterator[str]:
    if found.earliest_cut is not None and found.latest_cut is not None:
        yield f"Earliest safe cut: {text_of(found.earliest_cut)}"
        yield f"Latest safe cut:   {text_of(found.latest_cut)}"


def _advice(found: Comparison) -> Iterator[str]:
    for warning in found.warnings:
        yield _wrapped(f"Warning: {warning}")
    if found.cut is not None and found.old_final_until is not None:
        yield _wrapped(_when_to_stop(found, found.cut, found.old_final_until))
    if found.problem is not None:
        yield _wrapped(f"Unsafe: {found.problem}.")
    elif found.cut is None:
        yield "To get the SQL of the view, pass a safe cut as --at."


def _when_to_stop(found: Comparison, cut: int, final_until: int) -> str:
    if found.may_old_stop:
        return f"The collector of {found.old} may stop, provided that your view has the cut {text_of(cut)}."
    return (
        f"Keep the collector of {found.old} running. Late events can still change its rows after {text_of(final_until)}, "
        f"and that time must first reach the cut {text_of(cut)}."
    )


def _optional(time: int | None) -> str | None:
    return None if time is None else text_of(time)


def _shortened(text: str) -> str:
    return escaped(text if len(text) <= 2 * WIDTH else f"{text[: 2 * WIDTH]}...")


def _wrapped(text: str) -> str:
    return textwrap.fill(escaped(text), WIDTH, break_on_hyphens=False, break_long_words=False)
