"""Simulates a power failure after all processes have ended: the shared memory is gone, the last write may be torn or lost."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.campaigns.host_page.records import BLOCK, confirmed, latest, memory, record

if TYPE_CHECKING:
    import random
    from pathlib import Path

__all__ = ["TORN", "fail"]

#: Possible states of a record that was not confirmed as durable.
TORN = ("lost", "torn", "whole")


def fail(path: Path, earlier: dict[int, bytes], rng: random.Random) -> str | None:
    """Change the page as a power failure would. ``earlier`` are the records before the last write.

    Returns the state of the last record if that was not confirmed.
    """
    what, at, block = _tear(path, earlier, rng)
    if shared := memory(path):
        shared.unlink()
    with path.open("r+b") as file:
        file.seek(at)
        file.write(block)
    return what


def _tear(path: Path, earlier: dict[int, bytes], rng: random.Random) -> tuple[str | None, int, bytes]:
    """Choose the state of an unconfirmed record. Returns the state, and which bytes to write at which offset."""
    last, known = latest(path), confirmed(path)
    if last is None or known is None or last.sequence <= known:
        return None, 0, b""
    what = rng.choice(TORN)
    before = record(earlier.get(last.at, b""), last.at)
    if what == "lost" and before is not None and before.sequence < last.sequence:
        return what, last.at, earlier[last.at]
    if what == "whole":
        return what, 0, b""
    landed = rng.randrange(BLOCK)
    return "torn", last.at + landed, rng.randbytes(BLOCK - landed)
