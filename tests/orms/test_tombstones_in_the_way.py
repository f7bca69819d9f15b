"""With ``sync_hide_deleted``, a local write has the result that it would have if the deleted rows were gone."""

from __future__ import annotations

from datetime import UTC, date, datetime, time
from uuid import uuid4

import pytest
import sqlalchemy as sa
from django.db import models
from sqlalchemy.dialects import postgresql, sqlite

from flocktime import Clock
from flocktime.integrations.replication.sqlalchemy import Replicated
from tests.orms.models import Clocked


class Hiding(Replicated):
    sync_clock, sync_hide_deleted = Clock(), True


def slot(number):
    moment = datetime(2030, 1, number, tzinfo=UTC)
    return {"room": "hall", "place": number, "day": date(2030, 1, number), "hour": time(number), "moment": moment}


def test_sqlalchemy_frees_small_integers_dates_and_times(base, new_session, engine_name):
    """A row moves into the place of a deleted row. The CHECK refuses a spare room, so the place changes."""

    class Slot(Hiding, base):
        __tablename__ = "slots"
        __table_args__ = (sa.UniqueConstraint("room", "place"), sa.CheckConstraint("room = 'hall'"))
        id = sa.Column(sa.Integer, primary_key=True)
        room = sa.Column(sa.String(20), nullable=False)
        place = sa.Column(sa.SmallInteger, nullable=False)
        day = sa.Column(sa.Date, nullable=False, unique=True)
        hour = sa.Column(sa.Time, nullable=False, unique=True)
        moment = sa.Column(sa.DateTime(timezone=True), nullable=False, unique=True)

    session = new_session(base, engine_name)
    session.add_all([Slot(id=1, **slot(1)), Slot(id=2, **slot(2))])
    session.execute(sa.delete(Slot).filter_by(id=1))
    session.commit()
    session.execute(sa.update(Slot).values(slot(1)))
    assert session.scalars(sa.select(Slot.id).filter_by(**slot(1))).all() == [2]
    session.rollback()
    assert session.scalars(sa.text("SELECT place FROM slots ORDER BY id")).all() == [1, 2]


@pytest.mark.usefixtures("apps")
def test_django_frees_small_integers_dates_and_times(new_alias, engine_name):
    """A row moves into the place of a deleted row. The CHECK refuses a spare room, so the place changes."""

    class Slot(Clocked):
        sync_hide_deleted = True
        room = models.CharField(max_length=20)
        place = models.PositiveSmallIntegerField()
        day = models.DateField(unique=True)
        hour = models.TimeField(unique=True)
        moment = models.DateTimeField(unique=True)

        class Meta:
            unique_together = ("room", "place")
            constraints = (models.CheckConstraint(name="in_the_hall", condition=models.Q(room="hall")),)

    slots = Slot.objects.using(new_alias(Slot, engine_name=engine_name))
    slots.create(**slot(1)).delete()
    second = slots.create(**slot(2))
    slots.update(**slot(1))
    assert slots.get(**slot(1)) == second


@pytest.mark.parametrize("has_id", [False, True])
@pytest.mark.parametrize(
    ("engine_name", "ignoring"),
    [
        ("sqlite", lambda model: sqlite.insert(model).on_conflict_do_nothing()),
        ("sqlite", lambda model: sa.insert(model).prefix_with("OR IGNORE")),
        ("postgresql", lambda model: postgresql.insert(model).on_conflict_do_nothing()),
    ],
)
def test_an_insert_that_ignores_conflicts_replaces_a_tombstone(base, new_session, engine_name, ignoring, has_id):
    """It still skips a live row, whether the pair is the primary key or only unique."""

    class User(Hiding, base):
        __tablename__ = "users"
        id = sa.Column(sa.Integer, primary_key=True)

    class Follow(Hiding, base):
        __tablename__ = "follows"
        if has_id:
            __table_args__ = (sa.UniqueConstraint("fan", "star"),)
            id = sa.Column(sa.Integer, primary_key=True)
        fan = sa.Column(sa.ForeignKey("users.id"), nullable=False, primary_key=not has_id)
        star = sa.Column(sa.ForeignKey("users.id"), nullable=False, primary_key=not has_id)
        year = sa.Column(sa.Integer)

    def follow(year):
        session.execute(ignoring(Follow).values([{"fan": 1, "star": star, "year": year} for star in (2, 3)]))

    session = new_session(base, engine_name)
    session.add_all(User(id=key) for key in (1, 2, 3))
    follow(2030)
    session.execute(sa.delete(Follow).filter_by(star=2))
    follow(2031)
    assert dict(session.execute(sa.select(Follow.star, Follow.year)).all()) == {2: 2031, 3: 2030}


def test_sqlalchemy_refuses_a_new_reference_to_a_tombstone(base, new_session, engine_name):
    """A row that has a deleted parent already stays writable, and a parent can be recreated together with its child."""

    class Folder(Hiding, base):
        __tablename__ = "folders"
        id = sa.Column(sa.Integer, primary_key=True)
        parent_id = sa.Column(sa.ForeignKey("folders.id"))

    session = new_session(base, engine_name)
    session.add_all([Folder(id=1), Folder(id=2, parent_id=1), Folder(id=3)])
    session.execute(sa.update(Folder).filter_by(id=1).values(deleted=True))
    session.commit()
    for statement in (sa.insert(Folder).values(id=4), sa.update(Folder).filter_by(id=3)):
        with pytest.raises(sa.exc.IntegrityError, match="cannot refer to the deleted row"):
            session.execute(statement.values(parent_id=1))
    session.execute(sa.update(Folder).filter_by(id=2).values(parent_id=1))
    session.add_all([Folder(id=1), Folder(id=4, parent_id=1)])
    assert session.query(Folder).count() == 4


@pytest.mark.parametrize(("kind", "is_declared"), [(sa.Integer, True), (sa.SmallInteger, False)])
def test_a_new_object_takes_over_a_tombstone_that_a_check_holds(base, new_session, kind, is_declared):
    """The CHECK refuses every spare value. It may exist only in a migration."""
    check = sa.CheckConstraint("stars <= 5")

    class Grade(Hiding, base):
        __tablename__, __table_args__ = "grades", (check,)
        id = sa.Column(sa.Integer, primary_key=True)
        stars = sa.Column(kind, nullable=False, unique=True)

    session = new_session(base)
    if not is_declared:
        Grade.__table__.constraints.remove(check)
    session.add(Grade(stars=5))
    session.execute(sa.delete(Grade))
    session.add(Grade(stars=5))
    assert session.scalars(sa.select(Grade.stars)).all() == [5]


def test_a_reference_of_several_columns_is_checked(base, new_session):
    """Each value is converted by the type of its column."""

    class Page(Hiding, base):
        __tablename__ = "pages"
        __table_args__ = (sa.ForeignKeyConstraint(["book", "previous"], ["pages.book", "pages.number"]),)
        book = sa.Column(sa.Uuid, primary_key=True)
        number = sa.Column(sa.Integer, primary_key=True)
        previous = sa.Column(sa.Integer)

    session, book = new_session(base), uuid4()
    session.add_all([Page(book=book, number=1), Page(book=book, number=2, deleted=True)])
    session.execute(sa.insert(Page).values(book=book, number=3, previous=1))
    with pytest.raises(sa.exc.IntegrityError, match="cannot refer to the deleted row"):
        session.execute(sa.insert(Page).values(book=book, number=4, previous=2))


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql"])
@pytest.mark.parametrize("is_text", [False, True])
def test_sqlalchemy_lets_a_row_enter_a_partial_index(base, new_session, engine_name, is_text):
    """The main card is deleted, and another is chosen. Until then, the tombstone keeps its values."""

    class Card(Hiding, base):
        __tablename__ = "cards"
        id = sa.Column(sa.Integer, primary_key=True)
        owner = sa.Column(sa.Integer, nullable=False)
        main = sa.Column(sa.Boolean)

    condition = sa.text("main") if is_text else Card.main == sa.true()
    sa.Index("one_main", Card.owner, unique=True, sqlite_where=condition, postgresql_where=condition)
    session = new_session(base, engine_name)
    session.add_all([Card(id=1, owner=7, main=True), Card(id=2, owner=7, main=False)])
    session.execute(sa.delete(Card).filter_by(id=1))
    for main, kept in [(None, 2), (False, 2), (True, 1)]:
        session.get(Card, 2).main = main
        session.flush()
        assert session.scalar(sa.text("SELECT count(*) FROM cards WHERE owner = 7")) == kept


@pytest.mark.usefixtures("apps")
def test_django_lets_a_row_enter_a_partial_index(new_alias):
    """The main card is deleted, and another is chosen."""

    class Card(Clocked):
        sync_hide_deleted = True
        owner = models.IntegerField()
        main = models.BooleanField()

        class Meta:
            constraints = (models.UniqueConstraint(name="one_card", fields=["owner"], condition=models.Q(main=True)),)

    cards = Card.objects.using(new_alias(Card))
    second = cards.create(owner=7, main=False)
    cards.create(owner=7, main=True).delete()
    cards.update(main=True)
    assert cards.get(owner=7, main=True) == second
