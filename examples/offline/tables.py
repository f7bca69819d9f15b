"""The tables of the offline example. ``DATABASE`` is the URL of a SQLite or PostgreSQL database."""

import os

from sqlalchemy import BigInteger, Index, create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from flocktime import Timestamp
from flocktime.integrations.sqlalchemy import TimestampType


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    name: Mapped[str] = mapped_column(primary_key=True)
    position: Mapped[int] = mapped_column(BigInteger, default=0)  # counts the writes to this user's cells


class Cell(Base):
    __tablename__ = "cells"
    __table_args__ = (Index("changes", "user", "position"),)
    user: Mapped[str] = mapped_column(primary_key=True)
    key: Mapped[str] = mapped_column(primary_key=True)  # such as "note/7/title"
    value: Mapped[str | None]  # None is a tombstone
    at: Mapped[Timestamp] = mapped_column(TimestampType)
    position: Mapped[int] = mapped_column(BigInteger)


class Receipt(Base):
    __tablename__ = "receipts"
    user: Mapped[str] = mapped_column(primary_key=True)
    key: Mapped[str] = mapped_column(primary_key=True)
    series: Mapped[Timestamp] = mapped_column(TimestampType, primary_key=True)
    sent: Mapped[Timestamp] = mapped_column(TimestampType)  # the series has arrived up to this timestamp


engine = create_engine(os.environ.get("DATABASE", "sqlite:///notes.db"))
Base.metadata.create_all(engine)
