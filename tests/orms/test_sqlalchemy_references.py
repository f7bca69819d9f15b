"""``sync_hide_deleted`` in SQLAlchemy: deliberate references to tombstones, and references that race with a deletion."""

from concurrent.futures import ThreadPoolExecutor, wait
from threading import Event
from uuid import uuid4

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session

from tests.orms.sqlalchemy_music import ALL, declare, fill, ids

#: Statements that give author 1 a book.
STATEMENTS = [
    lambda book: (sa.insert(book).values(id=4, by=1),),
    lambda book: (sa.insert(book), [{"id": 4, "by": 1}]),
    lambda book: (sa.insert(book.__table__), {"id": 4, "by": 1}),
    lambda book: (sa.update(book).filter_by(id=3).values(by=1),),
    lambda book: (sa.update(book), [{"id": 3, "by": 1}]),
]


@pytest.fixture
def library(base, new_session, engine_name):
    m = declare(base)
    session = new_session(base, engine_name)
    fill(session, m)
    return session, m


@pytest.fixture
def clerk(library, engine_name):
    """A second session. On a server, its role may only read the authors."""
    admin, _ = library
    url, name = admin.bind.url, f"clerk_{uuid4().hex[:16]}"
    if engine_name != "sqlite":
        role = name if engine_name == "postgresql" else f"{name}@localhost"
        for command in ("CREATE USER", "GRANT SELECT ON authors TO", "GRANT SELECT, INSERT, UPDATE ON books TO"):
            admin.execute(sa.text(f"{command} {role}"))
        admin.commit()
        url = url.set(username=name)
    with Session(sa.create_engine(url, poolclass=sa.NullPool)) as session:
        yield session


def books_of_ann(session, m):
    return session.scalar(sa.select(sa.func.count(m.Book.id)).filter_by(by=1))


def race(first, second, write, observer):
    """Commit the first session once the write of the second waits for it. Returns the exception of the write."""
    has_begun = Event()
    if first.bind.name == "sqlite":
        second.connection().connection.set_trace_callback(lambda sql: sql.startswith("BEGIN") and has_begun.set())

    def is_waiting():
        if first.bind.name == "sqlite":
            return has_begun.is_set()
        if first.bind.name == "postgresql":
            return observer.scalar(sa.text("SELECT count(*) FROM pg_locks WHERE NOT granted"))
        return int(observer.execute(sa.text("SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'")).one()[1])

    with ThreadPoolExecutor() as pool:
        future = pool.submit(write)
        try:
            while not future.done() and not is_waiting():
                wait([future], 0.01)
        finally:
            first.commit()
        return future.exception()


def test_include_deleted_allows_a_reference(library) -> None:
    """The error names the option, which works on the statement and as an argument. The transaction survives the error."""
    session, m = library
    session.execute(sa.delete(m.Author).filter_by(id=1))
    session.commit()
    with pytest.raises(sa.exc.IntegrityError):
        session.execute(*STATEMENTS[0](m.Book))
    assert books_of_ann(session, m) == 0
    for build in STATEMENTS:
        statement, *rows = build(m.Book)
        with pytest.raises(sa.exc.IntegrityError, match="include_deleted=True"):
            session.execute(statement, *rows)
        session.rollback()
        for allowed, options in [(statement.execution_options(**ALL), {}), (statement, ALL)]:
            session.execute(allowed, *rows, execution_options=options)
            assert books_of_ann(session, m) == 1
            session.rollback()


def test_a_held_tombstone_allows_a_reference(library, clerk) -> None:
    """A session may refer to a tombstone that it has marked, added or loaded, but not to a parent that it takes for live."""
    session, m = library
    clerk.expire_on_commit = False
    stale = clerk.get_one(m.Author, 1)
    clerk.commit()
    ann = session.get_one(m.Author, 1)
    ann.deleted = True
    session.add_all([m.Book(id=4, author=ann), m.Book(id=5, author=m.Author(id=3, name="cy", deleted=True))])
    session.commit()
    session.expunge_all()
    ann = session.get_one(m.Author, 1, execution_options=ALL)
    clerk.add(m.Book(id=6, author=stale))
    with pytest.raises(sa.exc.IntegrityError, match="deleted row"):
        clerk.commit()
    session.get_one(m.Book, 3).by = ann.id
    session.commit()
    assert (ids(session, m.Book), books_of_ann(session, m)) == ([1, 2, 3, 4, 5], 4)


def test_a_reference_waits_for_a_deletion(library, clerk) -> None:
    """The write fails without a privilege to lock the parent, and a commit after the error does not store it."""
    admin, m = library
    writes = [lambda build=build: clerk.execute(*build(m.Book)) for build in STATEMENTS]
    writes += [lambda key=key: (clerk.merge(m.Book(id=key, by=1)), clerk.flush()) for key in (3, 4)]
    for write in writes:
        assert ids(clerk, m.Author) == [1, 2]
        admin.execute(sa.delete(m.Author).filter_by(id=1))
        error = race(admin, clerk, write, admin)
        assert isinstance(error, sa.exc.IntegrityError)
        assert "deleted row" in str(error)
        if clerk.is_active:
            clerk.commit()
        clerk.close()
        assert books_of_ann(admin, m) == 0
        admin.execute(sa.update(m.Author).values(deleted=False), execution_options=ALL)
        admin.commit()


def test_a_deletion_waits_for_a_reference(library, clerk) -> None:
    """The deletion cascades to a child that was not yet committed when it began."""
    admin, m = library
    clerk.execute(sa.insert(m.Book).values(id=4, by=1))
    with admin.bind.connect() as observer:
        assert race(clerk, admin, lambda: admin.execute(sa.delete(m.Author).filter_by(id=1)), observer) is None
    admin.commit()
    assert (ids(admin, m.Book), ids(admin, m.Book, **ALL)) == ([3], [1, 2, 3, 4])


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_an_old_snapshot_cannot_refer_to_a_tombstone(library, clerk) -> None:
    """At REPEATABLE READ, the write fails although its snapshot contains the live parent."""
    admin, m = library
    clerk.connection(execution_options={"isolation_level": "REPEATABLE READ"})
    assert ids(clerk, m.Author) == [1, 2]
    admin.execute(sa.delete(m.Author).filter_by(id=1))
    admin.commit()
    with pytest.raises(sa.exc.OperationalError, match="could not serialize"):
        clerk.execute(sa.insert(m.Book).values(id=4, by=1))


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_a_driver_in_autocommit_mode_stores_no_refused_row(library) -> None:
    """The check precedes the write, even if SQLAlchemy does not know that the driver commits each statement."""
    admin, m = library
    admin.execute(sa.delete(m.Author).filter_by(id=1))
    admin.commit()
    with Session(sa.create_engine(admin.bind.url, poolclass=sa.NullPool, connect_args={"autocommit": True})) as session:
        session.add(m.Book(id=4, by=1))
        with pytest.raises(sa.exc.IntegrityError, match="deleted row"):
            session.commit()
    assert books_of_ann(admin, m) == 0


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_a_refusal_needs_no_procedural_language(library, clerk) -> None:
    """A role that may not use PL/pgSQL gets the same error as other roles."""
    admin, m = library
    admin.execute(sa.delete(m.Author).filter_by(id=1))
    admin.execute(sa.text("REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC"))
    admin.commit()
    clerk.add(m.Book(id=4, by=1))
    with pytest.raises(sa.exc.IntegrityError, match="deleted row"):
        clerk.commit()


@pytest.mark.parametrize("engine_name", ["mariadb"])
def test_an_unchanged_reference_locks_no_parent(library, clerk) -> None:
    """Otherwise, two writers that each save a whole child and then update its parent would deadlock."""
    admin, m = library
    clerk.execute(sa.update(m.Book), [{"id": 1, "by": 1}])
    assert admin.scalar(sa.select(m.Author.id).filter_by(id=1).with_for_update(nowait=True)) == 1


@pytest.mark.parametrize("engine_name", ["sqlite"])
@pytest.mark.parametrize("has_written", [False, True])
def test_a_refusal_leaves_sqlite_as_it_was(library, has_written):
    """The check keeps no lock of its own, and undoes no earlier write."""
    session, m = library
    session.delete(session.get(m.Author, 1))
    session.commit()
    session.expunge_all()
    if has_written:
        session.execute(sa.insert(m.Book).values(id=5, by=2))
    with pytest.raises(sa.exc.IntegrityError):
        session.execute(sa.insert(m.Book).values(id=4, by=1))
    assert session.connection().connection.driver_connection.in_transaction == has_written
    session.commit()
    assert (session.get(m.Book, 5) is not None) == has_written
