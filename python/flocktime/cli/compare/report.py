"""Formats a ``Comparison`` as text or as JSON."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterator
from typing import Any, Final

from flocktime._common.quoting import printable, shortened
from flocktime.cli.compare.comparison import Comparison
from flocktime.cli.compare.differences import Example
from flocktime.cli.compare.moments import text_of

WIDTH: Final = 85


def as_json(found: Comparison, exit_code: int) -> str:
    periods = [each._asdict() | {"start": text_of(each.start), "end": text_of(each.end)} for each in found.periods]
    document = {
        "old": found.old,
        "new": found.new,
        "periods": periods,
        "examples": [_json_of(each) for each in found.examples],
        "only_old_examples": [_json_of(each) for each in found.only_old_examples],
        "only_new_examples": [_json_of(each) for each in found.only_new_examples],
        "earliest_cut": _optional(found.earliest_cut),
        "latest_cut": _optional(found.latest_cut),
        "cut": _optional(found.cut),
        "old_final_until": _optional(found.old_final_until),
        "may_old_stop": found.may_old_stop,
        "problem": found.problem,
        "retry_at": _optional(found.retry_at),
        "warnings": found.warnings,
        "sql": found.sql,
        "exit_code": exit_code,
    }
    return json.dumps(document, indent=2)


def _json_of(example: Example) -> dict[str, Any]:
    return {
        "key": example.key,
        "window_start": text_of(example.window_start),
        "window_end": text_of(example.window_end),
        "old": json.loads(example.old or "null"),
        "new": json.loads(example.new or "null"),
    }


def as_text(found: Comparison) -> str:
    sections = [
        _counts(found),
        _examples("changed rows", found.examples),
        _examples("rows that are only old", found.only_old_examples),
        _examples("rows that are only new", found.only_new_examples),
        _cuts(found),
    ]
    paragraphs = ["\n".join(lines) for lines in sections]
    paragraphs += _advice(found)
    paragraphs.append(found.sql or "")
    return "\n\n".join(each for each in paragraphs if each)


def _counts(found: Comparison) -> Iterator[str]:
    if found.periods:
        yield f"{'Windows that end by':20} {'equal':>10} {'changed':>10} {'only old':>10} {'only new':>10}"
    for each in found.periods:
        yield f"{text_of(each.end):20} {each.equal:10,} {each.changed:10,} {each.only_old:10,} {each.only_new:10,}"


def _examples(kind: str, examples: list[Example]) -> Iterator[str]:
    if examples:
        yield f"Examples of {kind}:"
    for each in examples:
        key = "No key" if each.key is None else shortened(each.key, 2 * WIDTH)
        yield f"  {key}, from {text_of(each.window_start)} to {text_of(each.window_end)}"
        if each.old is not None:
            yield f"    old: {shortened(each.old, 2 * WIDTH)}"
        if each.new is not None:
            yield f"    new: {shortened(each.new, 2 * WIDTH)}"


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


def _wrapped(text: str) -> str:
    return textwrap.fill(printable(text), WIDTH, break_on_hyphens=False, break_long_words=False)
