"""``instrument`` shares the process clock, and never leaves a buffer, a ``Writer`` or a column behind with an earlier clock."""

from __future__ import annotations

import sys

import pytest

from tests.backends import needs_compiled_backend
from tests.instrument.programs import run

IMPORTS = """
import logging, pytest
from flocktime import Clock, EventBuffer, instrument
from flocktime.order import in_order
from flocktime.testing import ManualSource, SkewedSource
"""
SQLALCHEMY = "import sqlalchemy as sa; from flocktime.integrations.sqlalchemy import NowAfter, TimestampType\n"
DJANGO = """
import django, django.conf
django.conf.settings.configure()
django.setup()
from flocktime.integrations.django import TimestampField
from flocktime.integrations.replication.django import ReplicatedModel
"""
REPLICATED_ROWS = """
from sqlalchemy.orm import DeclarativeBase
from flocktime.integrations.replication.sqlalchemy import Replicated
class Base(DeclarativeBase): pass
class Note(Replicated, Base):
    __tablename__, sync_clock, id = "notes", instrument(), sa.Column(sa.String(9), primary_key=True)
"""
HOLDERS = {
    "a default buffer": "kept = EventBuffer(1)",
    "a buffer": "kept = EventBuffer(1, clock=instrument())",
    "a Writer": "import fakeredis, flocktime.stream.redis as r; kept = r.Writer(fakeredis.FakeRedis(), 'a', clock=instrument())",
    "onupdate": SQLALCHEMY + "kept = sa.Column('at', TimestampType, onupdate=NowAfter(instrument()))",
    "a default of SQLAlchemy": SQLALCHEMY + "kept = sa.Column('at', TimestampType, default=instrument().now)",
    "a model of SQLAlchemy": SQLALCHEMY + REPLICATED_ROWS,
    "auto_now": DJANGO + "kept = TimestampField(auto_now=instrument())",
    "a default of Django": DJANGO + "kept = TimestampField(default=instrument().now)",
    "a model of Django": DJANGO
    + "class Note(ReplicatedModel):\n sync_clock = instrument()\n class Meta: app_label = 'shop'",
}
REFUSAL = """
before = EventBuffer(1).clock
with pytest.raises(RuntimeError, match="Call instrument.. with its final clock first"):
    instrument({})
assert EventBuffer(1).clock is before
"""
needs_host_pages = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")


@pytest.mark.parametrize("holder", HOLDERS)
def test_a_clock_with_a_holder_is_not_replaced(holder: str) -> None:
    """The holder's timestamps would sort before the requests that cause them. The refused call changes nothing."""
    run(IMPORTS + HOLDERS[holder] + REFUSAL.format("Clock()") + "assert instrument() is before")


@needs_compiled_backend
@needs_host_pages
@pytest.mark.parametrize(
    "holder", ["EventBuffer(1)", "EventBuffer(1, max_delay=1)", "in_order(EventBuffer(1, clock=Clock()))"]
)
def test_variables_are_not_ignored_for_an_early_holder(holder: str, tmp_path) -> None:
    """The holder would stay on the OS clock. The error comes before the host page is created."""
    run(IMPORTS + f"kept = {holder}" + REFUSAL.format(""), FLOCKTIME_PAGE=str(tmp_path / "page"))
    assert not list(tmp_path.iterdir())


@needs_compiled_backend
@needs_host_pages
def test_buffers_share_the_host_page_of_the_variables(tmp_path) -> None:
    """Only ``instrument`` reads the variables."""
    program = (
        "assert EventBuffer(1).clock.page is None; assert instrument().page and instrument() is EventBuffer(1).clock"
    )
    run(IMPORTS + program, FLOCKTIME_PAGE=str(tmp_path / "page"))


@needs_compiled_backend
def test_merges_and_delayed_buffers_follow_the_flock() -> None:
    """The other hosts are an hour ahead of this host's OS clock, so by that clock, all their events would be ahead."""
    program = """
from flocktime import Flock
from tests.flock.flocks import ROUND_S, introduce, together
options = {"round": ROUND_S, "anchor": False, "until_ready": "raise"}
here, *others = [Flock("127.0.0.1:0", source=source, **options) for source in (None, *map(SkewedSource, [3600] * 3))]
introduce([here, *others])
together([here, *others])
instrument(here.clock)
[merged] = in_order([(others[0].clock.now(), "paid")])
assert merged.ahead is None
assert abs((EventBuffer(1, max_delay=0).watermark - others[0].clock.now()).total_seconds()) < 600
"""
    run(IMPORTS + program)


def test_replacing_a_clock_in_a_variable_warns_once() -> None:
    """The variable's clock no longer learns the timestamps of requests. The warning names the remedy."""
    log = run(IMPORTS + "kept = instrument(); instrument(Clock()); instrument(); instrument(Clock())")
    assert log.count("Call instrument(clock) before you import") == 1


QUIET = {
    "an early buffer": "kept = EventBuffer(1); assert instrument() is kept.clock",
    "an unused clock": "instrument(prefix=True); logging.info('started'); instrument(Clock())",
    "a closed buffer": "kept = EventBuffer(1); kept.close(); assert instrument(Clock()) is EventBuffer(1).clock",
    "garbage": "cycle = [EventBuffer(1)]; cycle.append(cycle); del cycle; instrument(Clock())",
    "a separate clock": "kept = EventBuffer(1, clock=Clock()); instrument(Clock())",
    "the same time source": "kept = EventBuffer(1, max_delay=1), in_order([]); instrument(Clock())",
    "a test's fixture": (
        "kept, buffer = instrument(), EventBuffer(1); instrument(Clock(source=ManualSource())); instrument(); "
        "instrument(Clock(source=SkewedSource(1))); assert EventBuffer(1).clock is kept; instrument(kept)"
    ),
    "the same clock": "kept = EventBuffer(1); instrument(instrument())",
    "an application factory": "first = instrument(Clock()), EventBuffer(1); assert instrument(Clock()) is EventBuffer(1).clock",
}


@pytest.mark.parametrize("situation", QUIET)
def test_a_harmless_replacement_is_quiet(situation: str) -> None:
    """These programs use one clock, or have chosen each of their clocks."""
    assert run(IMPORTS + QUIET[situation]) == ""
