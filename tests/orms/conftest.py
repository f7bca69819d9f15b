"""Fresh databases on each engine, and sites over them with each ORM."""

from __future__ import annotations

import warnings
from contextlib import ExitStack
from itertools import count
from uuid import uuid4

import pytest
import sqlalchemy as sa
from django.test.utils import isolate_apps
from sqlalchemy.orm import DeclarativeBase, Session

from flocktime.integrations._shared.refusals import RefusalLog
from flocktime.integrations.replication import _receiving
from tests.databases import postgres_primary
from tests.orms import django_project
from tests.orms.sites import SITES

ENGINES = ["sqlite", "postgresql", "mariadb", "mysql"]


@pytest.fixture(autouse=True)
def _strict(monkeypatch):
    """SQLAlchemy's warnings are errors, and earlier tests do not use up the warnings of this one."""
    monkeypatch.setattr(_receiving, "_warnings", RefusalLog())
    with warnings.catch_warnings():
        warnings.simplefilter("error", sa.exc.SAWarning)
        yield


@pytest.fixture(scope="session")
def postgres():
    """A server without autovacuum, which would visit the databases of all finished tests once a minute."""
    with postgres_primary("autovacuum=off") as host:
        yield host


@pytest.fixture(params=ENGINES)
def engine_name(request):
    return request.param


@pytest.fixture
def new_database(request, tmp_path):
    """A function that creates an empty database on an engine, and returns its URL."""
    numbers = count()

    def create(engine_name):
        if engine_name == "sqlite":
            return sa.make_url(f"sqlite:///{tmp_path}/{next(numbers)}.db")
        if engine_name == "postgresql":
            server = f"postgresql+psycopg://postgres@/postgres?host={request.getfixturevalue('postgres')}"
        else:
            server = f"{engine_name}+pymysql://root@/mysql?unix_socket={request.getfixturevalue(engine_name)}"
            server += "&ssl_disabled=true"  # Otherwise PyMySQL parses all root certificates for each connection.
        name = f"test_{uuid4().hex}"
        with sa.create_engine(server, isolation_level="AUTOCOMMIT", poolclass=sa.NullPool).connect() as connection:
            connection.exec_driver_sql(f"CREATE DATABASE {name}")
        return sa.make_url(server).set(database=name)

    return create


@pytest.fixture
def base():
    """A SQLAlchemy base for the models of one test."""

    class Base(DeclarativeBase):
        pass

    yield Base
    Base.registry.dispose()


@pytest.fixture
def new_session(new_database):
    """A function that creates the tables of a base in a new database, and returns a session."""
    sessions = []

    def create(base, engine_name="sqlite"):
        sessions.append(Session(sa.create_engine(new_database(engine_name), poolclass=sa.NullPool)))
        base.metadata.create_all(sessions[-1].bind)
        return sessions[-1]

    yield create
    for session in sessions:
        session.close()


@pytest.fixture
def new_alias(new_database):
    """A function that creates the tables of Django models in a new database, and returns its alias."""
    aliases = []

    def create(*tables, engine_name="sqlite"):
        aliases.append(django_project.add_database(new_database(engine_name)))
        django_project.create_tables(aliases[-1], *tables)
        return aliases[-1]

    yield create
    for alias in aliases:
        django_project.remove_database(alias)


@pytest.fixture
def apps():
    """Django models of one test do not stay in the project."""
    with isolate_apps("tests.orms") as isolated:
        yield isolated


@pytest.fixture
def open_site(new_database):
    """A function that opens a site over a new database: ``open_site("django", "mysql")``."""
    with ExitStack() as stack:

        def open_new(orm, engine_name, **options):
            site = SITES[orm](new_database(engine_name), **options)
            stack.callback(site.close)
            site.create_tables()
            return site

        yield open_new


@pytest.fixture(params=SITES)
def orm(request):
    return request.param


@pytest.fixture
def new_site(open_site, orm, engine_name):
    """The same for each ORM on each engine."""
    return lambda **options: open_site(orm, engine_name, **options)
