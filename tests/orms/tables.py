"""The replicated models of the tests in SQLAlchemy. ``models.py`` has the same tables in Django."""

from __future__ import annotations

import enum
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID, uuid4

import sqlalchemy as sa
from sqlalchemy.dialects import mysql
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from flocktime import Clock, Timestamp
from flocktime.integrations.replication.sqlalchemy import Replicated
from flocktime.integrations.sqlalchemy import TimestampType

MOMENT = sa.DateTime(timezone=True).with_variant(mysql.DATETIME(fsp=6), "mysql", "mariadb")


class Colour(enum.Enum):
    red = 1
    green = 2


class Base(DeclarativeBase):
    pass


class OnDemand(DeclarativeBase):
    """Tables that only some tests create."""


class Clocked(Replicated):
    sync_clock = Clock()


class Note(Clocked, Base):
    __tablename__ = "notes"

    id: Mapped[str] = mapped_column(sa.String(40), primary_key=True)
    text: Mapped[str] = mapped_column(sa.Text().with_variant(mysql.LONGTEXT, "mysql", "mariadb"))
    touched: Mapped[datetime] = mapped_column(
        MOMENT, default=lambda: datetime.now(UTC), onupdate=lambda: datetime.now(UTC)
    )


class Comment(Clocked, Base):
    __tablename__ = "comments"

    note_id: Mapped[str] = mapped_column(sa.ForeignKey("notes.id", ondelete="CASCADE"), primary_key=True)
    number: Mapped[int] = mapped_column(primary_key=True)


class Sample(Clocked, Base):
    __tablename__ = "samples"

    id: Mapped[UUID] = mapped_column(primary_key=True, default=uuid4)
    whole: Mapped[int | None] = mapped_column("order", sa.BigInteger)
    real: Mapped[float | None] = mapped_column(sa.Double)
    money: Mapped[Decimal | None] = mapped_column(sa.Numeric(12, 3))
    flag: Mapped[bool | None]
    words: Mapped[str | None] = mapped_column(sa.String(40))
    colour: Mapped[Colour | None]
    data: Mapped[bytes | None]
    moment: Mapped[datetime | None] = mapped_column(MOMENT)
    day: Mapped[date | None]
    hour: Mapped[time | None] = mapped_column(sa.Time().with_variant(mysql.TIME(fsp=6), "mysql", "mariadb"))
    span: Mapped[timedelta | None]
    tree: Mapped[Any | None] = mapped_column(sa.JSON)
    at: Mapped[Timestamp | None] = mapped_column(TimestampType)
    double: Mapped[float | None] = mapped_column(sa.Double, sa.Computed("money * 2", persisted=True))


class Reading(Clocked, OnDemand):
    __tablename__ = "readings"

    depth: Mapped[float] = mapped_column(sa.Double, primary_key=True)
    level: Mapped[float | None] = mapped_column(sa.Double)
    taken: Mapped[datetime | None]


class Team(Clocked, OnDemand):
    __tablename__ = "teams"
    sync_disjoint_keys = True

    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(20), unique=True)
    parent_id: Mapped[int | None] = mapped_column(sa.ForeignKey("teams.id"))


class Player(Clocked, OnDemand):
    __tablename__ = "players"
    sync_disjoint_keys = True

    id: Mapped[int] = mapped_column(primary_key=True)
    team_id: Mapped[int] = mapped_column(sa.ForeignKey("teams.id"))


class Stay(Clocked, OnDemand):
    __tablename__ = "stays"
    __table_args__ = (
        sa.CheckConstraint("arrives <= leaves"),
        sa.CheckConstraint(sa.column("pays") <= sa.column("leaves")),
    )
    sync_by_column = True

    id: Mapped[str] = mapped_column(sa.String(40), primary_key=True)
    arrives: Mapped[int]
    leaves: Mapped[int]
    pays: Mapped[int]
    guest: Mapped[str | None] = mapped_column(sa.String(40))


class Account(Clocked, OnDemand):
    __tablename__ = "accounts"
    sync_by_column = True

    id: Mapped[str] = mapped_column(sa.String(40), primary_key=True)
    password: Mapped[str | None] = mapped_column(sa.String(40))
    login: Mapped[str | None] = mapped_column(sa.String(40))


class Shelf(Clocked, OnDemand):
    __tablename__ = "shelves"
    __table_args__ = (sa.UniqueConstraint("room", "place"), sa.CheckConstraint("room IN ('hall', 'attic')"))
    sync_disjoint_keys = sync_by_column = True

    id: Mapped[int] = mapped_column(primary_key=True)
    room: Mapped[str] = mapped_column(sa.String(20), default="hall")
    place: Mapped[int] = mapped_column(sa.SmallInteger)


class Brace(Clocked, OnDemand):
    __tablename__ = "braces"
    __table_args__ = (sa.UniqueConstraint("upper_id", "lower_id"),)
    sync_disjoint_keys = sync_by_column = True

    id: Mapped[int] = mapped_column(primary_key=True)
    upper_id: Mapped[int] = mapped_column(sa.ForeignKey("shelves.id"))
    lower_id: Mapped[int] = mapped_column(sa.ForeignKey("shelves.id"))
    screws: Mapped[int | None]
    added: Mapped[datetime] = mapped_column(MOMENT, default=lambda: datetime.now(UTC))


class Address(Clocked, OnDemand):
    __tablename__ = "addresses"
    __table_args__ = (
        sa.Index("one_main", "owner", unique=True, sqlite_where=sa.text("main"), postgresql_where=sa.text("main")),
    )
    sync_disjoint_keys = True

    id: Mapped[int] = mapped_column(primary_key=True)
    owner: Mapped[int]
    main: Mapped[bool]


class Seat(Clocked, OnDemand):
    __tablename__ = "seats"
    __table_args__ = (sa.UniqueConstraint("number", deferrable=True, initially="DEFERRED"),)
    sync_disjoint_keys = True

    id: Mapped[int] = mapped_column(primary_key=True)
    number: Mapped[int]
