"""``sync_hide_deleted`` in SQLAlchemy: flushes and Core updates skip tombstones, unless they ask for them."""

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import aliased, mapped_column

from tests.orms.sqlalchemy_music import ALL, Synced


@pytest.fixture
def shop(base, new_session, engine_name):
    """A session and its models. Line 1 has 5 cents, and line 2 is a tombstone with 90 cents."""

    class Line(Synced, base):
        __tablename__, sync_by_column = "lines", True
        id = mapped_column(sa.Integer, primary_key=True)
        cents = mapped_column(sa.Integer)
        place = mapped_column(sa.Integer, unique=True)

    count = sa.select(sa.func.count(Line.id)).scalar_subquery()

    class Invoice(base):
        __tablename__ = "invoices"
        id = mapped_column(sa.Integer, primary_key=True)
        total = mapped_column(sa.Integer)
        lines = mapped_column(sa.Integer, default=count, onupdate=count)

    session = new_session(base, engine_name)
    session.add_all([Line(id=1, cents=5, place=1), Line(id=2, cents=90, place=2, deleted=True)])
    session.commit()
    return session, Line, Invoice


def test_subqueries_in_a_flush(shop) -> None:
    """An assigned or default subquery sees tombstones only if it asks for them, whichever SQL was cached before."""
    session, line, invoice = shop
    total, other, nested = sa.select(sa.func.sum(line.cents)), aliased(line), sa.select(line).subquery()
    session.add_all([updated := invoice(lines=7), first := invoice(), second := invoice()])
    session.commit()
    assert (updated.lines, first.lines, second.lines) == (7, 1, 1)
    for query, expected in 2 * [
        (total, 5),
        (total.execution_options(**ALL), 95),
        (total.where(line.cents > 1), 5),
        (total.where(line.cents > 5), None),
        (total.where(line.deleted), 90),
        (total.where(sa.text("deleted")), 90),
        (total.select_from(line).join(other, sa.true()).where(~line.deleted), 5),
        (sa.select(other.cents).where(other.deleted), 90),
        (sa.select(sa.func.sum(line.__table__.c.cents)), 5),
        (sa.select(sa.func.sum(nested.c.cents)), 5),
        (sa.select(nested.c.cents).where(nested.c.deleted), 90),
    ]:
        session.add(inserted := invoice(total=query.scalar_subquery()))
        updated.total = query.scalar_subquery() + 0
        session.flush()
        assert (inserted.total, updated.total, inserted.lines, updated.lines) == (expected, expected, 1, 1), str(query)


def test_a_queried_value_is_taken_from_a_tombstone(shop) -> None:
    """The place after the last live row is free for an insert and for an update, although a tombstone has it."""
    session, line, _ = shop
    following = sa.select(sa.select(sa.func.max(line.place) + 1).subquery()).scalar_subquery()
    session.add(new := line(id=3, place=following))
    session.commit()
    assert new.place == 2
    session.delete(new)
    session.commit()
    session.get_one(line, 1).place = following
    session.commit()
    assert session.get_one(line, 1).place == 2


def test_listeners_and_bulk_statements_can_read_tombstones(shop) -> None:
    """A statement on the connection of a flush sees tombstones, as does a bulk statement with ``include_deleted``."""
    session, line, invoice = shop
    total = sa.select(sa.func.sum(line.cents)).scalar_subquery()

    @sa.event.listens_for(invoice, "after_insert")
    def store_total(_mapper, connection, _row):
        connection.execute(invoice.__table__.update().values(total=total))

    session.add(invoice(id=1))
    session.commit()
    session.execute(sa.insert(invoice).values(total=total), [{"id": 2}], execution_options=ALL)
    assert session.scalars(sa.select(invoice.total)).all() == [95, 95]


def test_a_core_update(shop) -> None:
    """It reaches tombstones only with ``include_deleted``, on a connection, or if it tests or assigns ``deleted``."""
    session, line, _ = shop
    table = line.__table__
    update = table.update().values(cents=0)
    for statement, parameters, expected in [
        (update, None, [1]),
        (update.where(line.id == 2), None, []),
        (update.where(table.c.id == sa.bindparam("key")), [{"key": 1}, {"key": 2}], [1]),
        (update.execution_options(**ALL), None, [1, 2]),
        (update.where(table.c.deleted), None, [2]),
        (update.where(sa.text("deleted")), None, [2]),
        (update.values(deleted=False), None, [1, 2]),
        (update, {"deleted": False}, [1, 2]),
    ]:
        assert session.execute(statement, parameters).rowcount == len(expected), str(statement)
        assert sorted(session.connection().scalars(sa.select(table.c.id).filter_by(cents=0))) == expected
        session.rollback()
    assert session.connection().execute(update).rowcount == 2
