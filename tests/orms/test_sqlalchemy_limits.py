"""SQLAlchemy: large writes stay within the limits of the database, and spare values fit their custom type."""

from http import HTTPMethod
from sqlite3 import SQLITE_LIMIT_VARIABLE_NUMBER
from uuid import UUID

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import mapped_column

from flocktime.integrations.replication.sqlalchemy import changes, pull
from tests.orms.sqlalchemy_music import ALL, Synced


class Method(sa.TypeDecorator):
    impl, cache_ok = sa.String(20), True

    def process_bind_param(self, value, _dialect):
        return value.value.lower()

    def process_result_value(self, value, _dialect):
        return HTTPMethod(value.upper())


def test_locks_do_not_grow_with_a_renumbered_list(base, new_session) -> None:
    """PostgreSQL's lock table has a fixed size, so a pull holds as many locks for a long list as for a short list."""

    class Player(Synced, base):
        __tablename__ = "players"
        id = mapped_column(sa.Integer, primary_key=True)
        rank = mapped_column(sa.Integer, unique=True, nullable=False)

    def most_locks(rows):
        sender, receiver, counts = new_session(base), new_session(base, "postgresql"), []

        @sa.event.listens_for(receiver.bind, "savepoint")
        def count(connection, _name):
            query = "SELECT count(*) FROM pg_locks WHERE locktype = 'transactionid' AND pid = pg_backend_pid()"
            counts.append(connection.scalar(sa.text(query)))

        def copy():
            sender.commit()
            pull(receiver, [Player], lambda model, since: changes(sender, model, since), "sender")

        sender.add_all(Player(id=n, rank=n) for n in range(1, rows + 1))
        copy()
        sender.execute(sa.update(Player).values(rank=-Player.rank))
        sender.execute(sa.update(Player).values(rank=1 - Player.rank))
        copy()
        assert receiver.scalars(sa.select(Player.rank - Player.id)).all() == [1] * rows
        return max(counts)

    assert most_locks(5) == most_locks(50)


@pytest.mark.parametrize("engine_name", ["postgresql", "sqlite"])
def test_a_purge_exceeds_the_limit_on_parameters(base, new_session, engine_name) -> None:
    """A condition that only the database can evaluate deletes rows whose keys have more than 65,535 parts, of any type."""

    class Token(Synced, base):
        __tablename__ = "tokens"
        number = mapped_column(sa.Integer, primary_key=True)
        method = mapped_column(Method, primary_key=True)
        owner = mapped_column(sa.Uuid, primary_key=True)
        kind = mapped_column(sa.Enum("short", name="kind"), primary_key=True)

    session, owner = new_session(base, engine_name), UUID(int=2**127 - 1)
    numbers = "WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 16400)"
    rows = f"{numbers} SELECT n, 'get', '{owner.hex}', 'short' FROM s"
    session.execute(sa.text(f"INSERT INTO tokens (number, method, owner, kind) {rows}"))
    if engine_name == "sqlite":
        session.connection().connection.setlimit(SQLITE_LIMIT_VARIABLE_NUMBER, 32766)  # Debian raises this default
    loaded = session.get_one(Token, (1, HTTPMethod.GET, owner, "short"))
    assert session.execute(sa.delete(Token).where(sa.func.abs(Token.number) > 0)).rowcount == 16400
    assert loaded not in session
    assert session.scalars(sa.select(Token.number)).all() == [0]


def test_removing_links_uses_the_index(base, new_session) -> None:
    """SQLite's work does not grow with the table, even if all links share their first column."""

    class Link(Synced, base):
        __tablename__ = "links"
        playlist = mapped_column(sa.Integer, primary_key=True)
        track = mapped_column(sa.Integer, primary_key=True)

    def steps_among(rows):
        session, steps = new_session(base), []
        driver = session.connection().connection
        driver.executemany("INSERT INTO links (playlist, track) VALUES (1, ?)", [(n,) for n in range(rows)])
        driver.set_progress_handler(lambda: steps.append(1), 1)
        assert session.execute(sa.delete(Link).where(Link.playlist == 1, Link.track < 2)).rowcount == 2
        return len(steps)

    assert steps_among(2000) < 2 * steps_among(200)


def test_a_custom_type_rejects_spare_text(base, new_session, engine_name) -> None:
    """The new row takes over the tombstone that holds its unique value."""

    class Route(Synced, base):
        __tablename__ = "routes"
        id = mapped_column(sa.Integer, primary_key=True)
        method = mapped_column(Method, unique=True, nullable=False)

    session = new_session(base, engine_name)
    for deleted in (True, False):
        session.add(Route(method=HTTPMethod.GET, deleted=deleted))
        session.commit()
        session.expunge_all()
    stored = session.execute(sa.select(Route.id, Route.method, Route.deleted), execution_options=ALL)
    assert stored.all() == [(1, HTTPMethod.GET, False)]
