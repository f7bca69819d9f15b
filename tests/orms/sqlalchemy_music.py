"""Related SQLAlchemy models that hide deleted rows."""

from types import SimpleNamespace
from uuid import uuid4

import sqlalchemy as sa
from sqlalchemy.orm import mapped_column, relationship

from flocktime import Clock
from flocktime.integrations.replication.sqlalchemy import Replicated

ALL = {"include_deleted": True}


class Synced(Replicated):
    sync_clock = Clock()
    sync_hide_deleted = sync_disjoint_keys = True


def declare(base, by_column=False):
    class Author(Synced, base):
        __tablename__, sync_by_column = "authors", by_column
        id = mapped_column(sa.Integer, primary_key=True)
        name = mapped_column(sa.String(20), unique=True, nullable=False)
        nick = mapped_column(sa.String(20), unique=True, index=True)
        stars = mapped_column(sa.Integer, server_default="3")
        books = relationship("Book", back_populates="author", cascade="all, delete-orphan", foreign_keys="Book.by")

    class Book(Synced, base):
        __tablename__, sync_by_column = "books", by_column
        id = mapped_column(sa.Integer, primary_key=True)
        by = mapped_column(sa.ForeignKey("authors.id", ondelete="CASCADE"))
        editor = mapped_column(sa.ForeignKey("authors.id", ondelete="SET NULL"))
        author = relationship(Author, back_populates="books", foreign_keys=by)

    class Loan(Synced, base):
        __tablename__, __table_args__ = "loans", (sa.UniqueConstraint("book", "reader"),)
        id = mapped_column(sa.Uuid, primary_key=True, default=uuid4)
        book = mapped_column(sa.ForeignKey("books.id"), nullable=False)
        reader = mapped_column(sa.ForeignKey("authors.id"), nullable=False)

    return SimpleNamespace(Author=Author, Book=Book, Loan=Loan)


def fill(session, m):
    session.add(m.Author(id=1, name="ann", nick="a", stars=5, books=[m.Book(id=1), m.Book(id=2)]))
    session.add(m.Author(id=2, name="bob", books=[m.Book(id=3)]))
    session.commit()


def ids(session, model, **options):
    return sorted(session.scalars(sa.select(model.id), execution_options=options))
