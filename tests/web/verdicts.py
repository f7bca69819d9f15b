"""A healthy member, and the live page's verdict about variants of its status."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from flocktime.flock import FlockStatus, PeerStatus
from flocktime.web._clocks import clock_rows
from flocktime.web._verdict import Verdict, judge
from tests.cli.statuses import ALONE, PEER

GOOD = replace(PEER, name="mail:1", offset_us=2.0, error_us=5.0, verdict="good")
TOGETHER = replace(ALONE, name="gateway", state="synchronised", steering=True, offset_us=0.0, error_us=7.0, voters=3)
RUNBOOK = "See docs/operations/runbook-wrong-clock.md."


def verdict(status: FlockStatus, *peers: PeerStatus, **changes: Any) -> Verdict:
    """The judgement of a member with these peers, with ordinary spaces."""
    status = replace(status, peers=peers, **changes)
    found = judge(status, clock_rows(status))
    texts = {name: getattr(found, name).replace("\xa0", " ") for name in ("reason", "remedy")}
    return replace(found, title=tuple(part.replace("\xa0", " ") for part in found.title), **texts)  # type: ignore[arg-type]
