"""The models of both twins, and their first rows."""

from random import Random
from types import SimpleNamespace

import sqlalchemy as sa
from sqlalchemy.orm import DeclarativeBase, mapped_column, relationship

from tests.orms.sqlalchemy_music import Synced

KEYS = range(1, 9)
#: No table has a tombstone with one of these keys.
LIVE_KEYS = (1, 2)


class Plain:
    pass


class ByColumn(Synced):
    sync_by_column = True


def declare(*, replicated):
    """Team <- Author <- Book <- Review, Note and Edition <- Copy. Teams, notes and memos are never replicated."""
    by_row = Synced if replicated else Plain
    by_column = ByColumn if replicated else Plain

    class Base(DeclarativeBase):
        id = mapped_column(sa.Integer, primary_key=True, autoincrement=False)
        n = mapped_column(sa.Integer)
        ref = mapped_column(sa.Integer)  # has no constraint, so it can refer to a deleted row

    class Team(Base):
        __tablename__ = "team"
        down = relationship("Author", viewonly=True)

    class Author(by_row, Base):
        __tablename__ = "author"
        up_id = mapped_column(sa.ForeignKey("team.id"))
        up = relationship(Team)
        down = relationship("Book", back_populates="up")
        far = relationship("Review", secondary="book", viewonly=True)

    class Book(by_column, Base):
        __tablename__ = "book"
        __mapper_args__ = {"polymorphic_on": "kind", "polymorphic_identity": 0}  # noqa: RUF012
        kind = mapped_column(sa.Integer, default=0)
        up_id = mapped_column(sa.ForeignKey("author.id", ondelete="SET NULL"))
        up = relationship(Author, back_populates="down")
        down = relationship("Review", cascade="all")

    class Novel(Book):
        __mapper_args__ = {"polymorphic_identity": 1}  # noqa: RUF012

    class Review(by_row, Base):
        __tablename__ = "review"
        code = mapped_column(sa.Integer, unique=True)
        up_id = mapped_column(sa.ForeignKey("book.id", ondelete="CASCADE"))
        up = relationship(Book, viewonly=True)

    class Note(Base):
        __tablename__ = "note"
        __mapper_args__ = {"polymorphic_on": "kind", "polymorphic_identity": 0}  # noqa: RUF012
        kind = mapped_column(sa.Integer, default=0)
        up_id = mapped_column(sa.ForeignKey("book.id", ondelete="CASCADE"))
        up = relationship(Book, viewonly=True)

    class Memo(Note):
        __tablename__ = "memo"
        __mapper_args__ = {"polymorphic_identity": 1}  # noqa: RUF012
        id = mapped_column(sa.ForeignKey(Note.id, ondelete="CASCADE"), primary_key=True)

    class Edition(by_column, Base):
        __tablename__ = "edition"
        id = mapped_column(sa.Integer)
        shelf = mapped_column(sa.Integer, primary_key=True, autoincrement=False)
        slot = mapped_column(sa.Integer, primary_key=True, autoincrement=False)
        up_id = mapped_column(sa.ForeignKey("book.id", ondelete="CASCADE"))
        up = relationship(Book, viewonly=True)
        down = relationship("Copy", viewonly=True)

    class Copy(by_row, Base):
        __tablename__ = "copy"
        __table_args__ = (
            sa.ForeignKeyConstraint(["up_shelf", "up_slot"], [Edition.shelf, Edition.slot], ondelete="CASCADE"),
        )
        up_shelf = mapped_column(sa.Integer)
        up_slot = mapped_column(sa.Integer)
        up = relationship(Edition, viewonly=True)

    classes = (Base, Team, Author, Book, Novel, Review, Note, Memo, Edition, Copy)
    return SimpleNamespace(**{each.__name__: each for each in classes})


def key_values(key):
    """The values of all columns that a primary key can have."""
    return {"id": key, "shelf": key // 3, "slot": key % 3}


def parent_values(key):
    """The values of all columns that can refer to the parent with this key."""
    if key is None:
        return {"up_id": None, "up_shelf": None, "up_slot": None}
    return {"up_id": key, "up_shelf": key // 3, "up_slot": key % 3}


def only_columns_of(table, values):
    return {name: value for name, value in values.items() if name in table.c}


def fill(connection, models, seed):
    """Insert the same live rows into either twin. Only the replicated twin also gets tombstones."""
    rng = Random(seed)
    live = {"team": list(KEYS[:3])}  # so that the other teams can be deleted
    for model in (models.Team, models.Author, models.Book, models.Review, models.Note, models.Edition, models.Copy):
        table = model.__table__
        dead = [] if model in (models.Team, models.Note) else rng.sample(KEYS[len(LIVE_KEYS) :], 3)
        parents = [key for each in table.foreign_key_constraints for key in live[each.referred_table.name]]
        live.setdefault(table.name, [key for key in KEYS if key not in dead])
        for key in KEYS:
            row = key_values(key) | parent_values(rng.choice([*parents, None]))
            row |= {"n": rng.randrange(4), "ref": rng.choice([*KEYS, None]), "kind": key % 2, "code": key}
            if key not in dead or "deleted" in table.c:
                connection.execute(table.insert(), only_columns_of(table, row | {"deleted": key in dead}))
    connection.execute(models.Memo.__table__.insert(), [{"id": key} for key in KEYS if key % 2])
