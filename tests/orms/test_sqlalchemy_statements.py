"""``sync_hide_deleted`` in SQLAlchemy: the statements that the twin does not generate, and those that are refused."""

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import LoaderCriteriaOption, mapped_column
from sqlalchemy.sql.visitors import InternalTraversal

from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication._sqlalchemy import known_parts
from tests.orms.sqlalchemy_music import ALL, Synced, declare, fill, ids


@pytest.fixture
def music(base, new_session, engine_name):
    """A session, its models, and a plain table with the keys 1 to 5. Book 2 is a tombstone."""
    m = declare(base)
    log = sa.Table("log", base.metadata, sa.Column("id", sa.Integer, primary_key=True))
    session = new_session(base, engine_name)
    fill(session, m)
    session.execute(sa.delete(m.Book).filter_by(id=2))
    session.execute(log.insert(), [{"id": key} for key in range(1, 6)])
    session.commit()
    return session, m, log


@pytest.fixture
def later_sqlalchemy(monkeypatch):
    """Each kind of statement has the new part ``_first``, whose default is true."""
    for kind in (sa.Select, sa.Insert, sa.Update, sa.Delete):
        monkeypatch.setattr(kind, "_first", "all", raising=False)
        parts = [*kind._traverse_internals, ("_first", InternalTraversal.dp_plain_obj)]
        monkeypatch.setattr(kind, "_traverse_internals", parts)
    known_parts.new_parts.cache_clear()
    yield
    known_parts.new_parts.cache_clear()


@pytest.mark.parametrize("engine_name", ["sqlite"])
@pytest.mark.parametrize("kind", [sa.select, sa.insert, sa.update, sa.delete])
def test_an_unknown_part_is_refused(music, later_sqlalchemy, kind) -> None:
    """A statement is refused only if it uses the part and involves a model that hides tombstones."""
    session, m, log = music

    def run(table, first):
        statement = kind(table)
        if kind in (sa.insert, sa.update):
            statement = statement.values(editor=1) if table is not log else statement.values(id=sa.literal(9))
        if kind is sa.update:
            statement = statement.where(table.c.id == 1)
        statement._first = first
        session.execute(statement, execution_options={"compiled_cache": None})

    with pytest.raises(ReplicationError, match=r"does not know \(_first\). Upgrade flocktime"):
        run(m.Book.__table__, 0)
    assert session.execute(sa.select(m.Book.id, m.Book.editor).order_by(m.Book.id)).all() == [(1, None), (3, None)]
    run(m.Book.__table__, "all")
    run(log, 0)


@pytest.mark.parametrize("engine_name", ["sqlite"])
def test_subqueries_need_a_private_method(music, monkeypatch) -> None:
    """If SQLAlchemy renames the method that keeps loader criteria out of subqueries, a write with a subquery is refused."""
    session, m, _ = music
    monkeypatch.delattr(LoaderCriteriaOption, "_should_include")
    with pytest.raises(ReplicationError, match="a subquery"):
        session.execute(sa.delete(m.Author).where(~m.Author.books.any()))
    assert session.execute(sa.delete(m.Book).filter_by(id=3)).rowcount == 1


def test_text_can_end_with_a_comment(music) -> None:
    """The comment neither hides the filter nor causes a syntax error."""
    session, m, _ = music
    condition = sa.text("id < 3 -- the oldest")
    assert session.scalars(sa.select(m.Book.id).where(condition)).all() == [1]
    assert session.execute(sa.update(m.Book).where(condition).values(editor=2)).rowcount == 1
    assert session.execute(sa.delete(m.Book).where(condition)).rowcount == 1
    assert ids(session, m.Book) == [3]


@pytest.mark.parametrize("engine_name", ["sqlite"])
def test_text_beside_another_condition_joins_no_tombstone(music) -> None:
    """The parentheses around an ON clause survive if that clause is an ``and_()`` itself."""
    session, m, _ = music
    condition = sa.and_(sa.text("books.id = 2 OR books.id = 1"), m.Book.id > 0)
    assert set(session.scalars(sa.select(m.Book.id).join_from(m.Author, m.Book, condition))) == {1}


@pytest.mark.parametrize("engine_name", ["sqlite"])
def test_empty_text_is_no_condition(music) -> None:
    """A program gets it by joining an empty list of optional filters."""
    session, m, _ = music
    books = session.query(m.Book).filter(sa.text(""))
    assert books.count() == 2
    assert books.update({"editor": 2}) == 2
    assert books.delete() == 2


@pytest.mark.parametrize("engine_name", ["mariadb"])
def test_text_without_a_filter_can_end_with_a_limit(music) -> None:
    """Text gets no parentheses in a statement on a plain table or on a connection."""
    session, m, log = music
    first_two = sa.text("id > 0 ORDER BY id LIMIT 2")
    session.execute(log.delete().where(first_two))
    assert sorted(session.scalars(log.select())) == [3, 4, 5]
    assert session.connection().execute(sa.update(m.Author).where(first_two).values(nick=None)).rowcount == 2
    assert session.connection().execute(sa.delete(m.Book).where(first_two)).rowcount == 2
    assert ids(session, m.Book) == []


@pytest.mark.parametrize("engine_name", ["sqlite"])
def test_a_connection_deletes_no_tombstone_again(music) -> None:
    """Although the OR in its text matches the tombstone."""
    session, m, _ = music
    assert session.connection().execute(sa.delete(m.Book).where(sa.text("id = 1 OR id = 2"))).rowcount == 1


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_a_deletion_keeps_its_hint(music) -> None:
    """With ONLY, the rows of an inheriting table stay."""
    session, m, _ = music
    session.execute(sa.text("CREATE TABLE old_books () INHERITS (books)"))
    session.execute(sa.text("INSERT INTO old_books (id) VALUES (1), (7)"))
    assert session.execute(sa.delete(m.Book).with_hint("ONLY", dialect_name="postgresql")).rowcount == 2
    assert ids(session, m.Book) == [1, 7]


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_a_deletion_joins_an_aggregate(music) -> None:
    """PostgreSQL could not lock the aggregate."""
    session, m, _ = music
    last = sa.select(sa.func.max(m.Book.id).label("id")).subquery()
    session.execute(sa.delete(m.Book).where(m.Book.id < last.c.id))
    assert ids(session, m.Book) == [3]


@pytest.mark.parametrize("engine_name", ["postgresql"])
def test_a_cte_never_writes_twice(music) -> None:
    """In autocommit mode, flocktime could not undo the write of its own check, so it refuses the statement."""
    session, m, log = music
    logged = log.insert().values(id=6).returning(log.c.id).cte()
    statement = sa.update(m.Author).where(m.Author.id.in_(sa.select(logged.c.id - 5))).values(nick="new")
    session.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
    with pytest.raises(ReplicationError, match="Use a transaction"):
        session.execute(statement)
    unread = log.insert().values(id=7).cte()
    assert session.execute(sa.update(m.Author).filter_by(id=2).values(nick="b").add_cte(unread)).rowcount == 1
    session.rollback()
    assert session.execute(statement).rowcount == 1
    assert sorted(session.scalars(log.select())) == [1, 2, 3, 4, 5, 6, 7]


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql"])
def test_an_update_reads_a_cte_of_values(music) -> None:
    """The check of a unique column reads the CTE too, although it is no ``SELECT``."""
    session, m, _ = music
    new = (
        sa.values(sa.column("id", sa.Integer), sa.column("nick", sa.String)).data([(1, "x"), (2, "y")]).cte("new_nicks")
    )
    session.execute(sa.update(m.Author).add_cte(new).where(m.Author.id == new.c.id).values(nick=new.c.nick))
    assert session.scalars(sa.select(m.Author.nick).where(m.Author.id < 3).order_by(m.Author.id)).all() == ["x", "y"]


@pytest.mark.parametrize("engine_name", ["sqlite"])
def test_a_bulk_update_that_restores_a_row_is_checked(music) -> None:
    """It reaches the tombstone, so it cannot give that row a deleted parent."""
    session, m, _ = music
    session.execute(sa.delete(m.Author).filter_by(id=2))
    with pytest.raises(sa.exc.IntegrityError, match="cannot refer to the deleted row"):
        session.execute(sa.update(m.Book), [{"id": 2, "deleted": False, "editor": 2}])


def test_a_plain_model_can_select_from_a_join(base, new_session) -> None:
    """The models that hide tombstones do not affect its bulk update."""
    declare(base)

    class Pet(base):
        __tablename__ = "pets"
        __mapper_args__ = {"polymorphic_on": "kind", "polymorphic_identity": 0, "with_polymorphic": "*"}  # noqa: RUF012
        id = mapped_column(sa.Integer, primary_key=True)
        kind = mapped_column(sa.Integer)
        age = mapped_column(sa.Integer)

    class Dog(Pet):
        __tablename__, __mapper_args__ = "dogs", {"polymorphic_identity": 1}
        id = mapped_column(sa.ForeignKey(Pet.id), primary_key=True)

    session = new_session(base)
    session.add(Dog(id=1))
    session.execute(sa.update(Pet), [{"id": 1, "age": 5}])
    assert session.scalars(sa.select(Pet.age)).all() == [5]


def test_a_part_of_a_key_cannot_refer_to_a_tombstone(base, new_session, engine_name) -> None:
    """The other part comes from each matched row. A row may keep the deleted parent that it has."""

    class Seat(Synced, base):
        __tablename__ = "seats"
        hall = mapped_column(sa.Integer, primary_key=True)
        number = mapped_column(sa.Integer, primary_key=True)

    class Ticket(Synced, base):
        __tablename__ = "tickets"
        __table_args__ = (sa.ForeignKeyConstraint(["hall", "number"], [Seat.hall, Seat.number]),)
        id = mapped_column(sa.Integer, primary_key=True)
        hall = mapped_column(sa.Integer)
        number = mapped_column(sa.Integer)

    session = new_session(base, engine_name)
    seats = [{"hall": hall, "number": number, "deleted": hall == number == 2} for hall in (1, 2) for number in (1, 2)]
    session.execute(sa.insert(Seat), seats)
    tickets = [{"id": key, "hall": hall, "number": number} for key, hall, number in [(1, 1, 1), (2, 2, 2), (3, 2, 1)]]
    session.execute(sa.insert(Ticket), tickets, execution_options=ALL)
    assert session.execute(sa.update(Ticket).where(Ticket.id < 3).values(number=2)).rowcount == 2
    with pytest.raises(sa.exc.IntegrityError, match=r"the deleted row \(2, 2\)"):
        session.execute(sa.update(Ticket).filter_by(id=3).values(number=2))


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql"])
def test_an_insert_with_both_kinds_of_conflict_fails(music) -> None:
    """One upsert cannot replace a tombstone and ignore a taken unique value. A taken key can be ignored."""
    session, m, _ = music
    session.execute(sa.delete(m.Author).filter_by(id=1))
    insert = getattr(sa.dialects, session.bind.name).insert(m.Author).on_conflict_do_nothing()
    with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
        session.execute(insert.values([{"id": 1, "name": "amy"}, {"id": 3, "name": "bob"}]))
    session.execute(insert.values([{"id": 1, "name": "amy"}, {"id": 2, "name": "bob"}]))
    assert ids(session, m.Author) == [1, 2]
