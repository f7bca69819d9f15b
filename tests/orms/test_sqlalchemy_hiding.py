"""``sync_hide_deleted`` in SQLAlchemy and SQLModel: a tombstone behaves like a deleted row."""

import asyncio
from uuid import UUID, uuid4

import pytest
import sqlalchemy as sa
import sqlmodel
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import mapped_column

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication.sqlalchemy import changes, pull
from flocktime.testing import SkewedSource
from tests.docs.pages import source
from tests.orms.sqlalchemy_music import ALL, Synced, declare, fill, ids


def test_queries_skip_tombstones(base, new_session, engine_name) -> None:
    """No form of query returns a tombstone, unless it has ``include_deleted``."""
    m = declare(base)
    author, book, session = m.Author, m.Book, new_session(base, engine_name)
    fill(session, m)
    held = session.get(book, 2)
    session.connection().execute(book.__table__.delete().where(book.__table__.c.id > 1))
    session.commit()
    assert session.get(book, 2) is None
    assert held not in session
    assert (ids(session, book), ids(session, orm.aliased(book)), ids(session, book, **ALL)) == ([1], [1], [1, 2, 3])
    assert session.query(book).count() == session.scalar(sa.select(sa.func.count()).select_from(book)) == 1
    assert session.scalars(sa.select(author.id).join(author.books)).all() == [1]
    with_books = sa.select(author.id).where(author.books.any()).order_by(author.id)
    assert session.scalars(with_books).all() == [1]
    assert session.scalars(with_books, execution_options=ALL).all() == [1, 2]
    assert not session.scalar(sa.select(sa.exists().where(book.id == 2)))
    for load in (orm.lazyload, orm.joinedload, orm.selectinload, orm.subqueryload):
        session.expunge_all()
        authors = session.scalars(sa.select(author).options(load(author.books)).order_by(author.id)).unique()
        assert [len(each.books) for each in authors] == [1, 0], load
    assert session.execute(sa.update(book).values(editor=1)).rowcount == 1
    tombstone = session.get(book, 2, execution_options=ALL)
    session.commit()
    assert (tombstone.deleted, tombstone.editor) == (True, None)
    tombstone.deleted = False
    assert ids(session, book) == [1, 2]


def test_properties_and_lambdas_skip_tombstones(base, new_session, engine_name) -> None:
    """The subquery of an expired attribute is filtered, and a cached lambda gets its new values."""
    m = declare(base)
    author, book = m.Author, m.Book
    count = sa.select(sa.func.count(book.id)).where(book.by == author.id).correlate_except(book)
    author.book_count = orm.column_property(count.scalar_subquery())
    session = new_session(base, engine_name)
    fill(session, m)
    ann = session.get(author, 1)
    session.execute(sa.delete(book).where(book.id > 1))
    session.commit()
    assert ann.book_count == 1

    def find(key):
        return session.scalars(sa.lambda_stmt(lambda: sa.select(book.id).where(book.id == key))).all()

    assert (find(1), find(2)) == ([1], [])


def test_deletions_write_tombstones(base, new_session, engine_name) -> None:
    """Cascades, events and the actions of foreign keys apply as for ordinary rows, and the result is replicated."""
    m, events = declare(base, by_column=True), []
    session, copy = new_session(base, engine_name), new_session(base)
    sa.event.listen(m.Book, "after_delete", lambda _mapper, _connection, row: events.append(row.id))
    fill(session, m)
    session.get(m.Book, 3).editor = 1
    session.delete(session.get(m.Author, 1))
    session.commit()
    assert (events, ids(session, m.Book), session.get(m.Book, 3).editor) == ([1, 2], [3], None)
    session.add(m.Loan(book=3, reader=2))
    with pytest.raises(sa.exc.IntegrityError, match="of loans still refers"):
        session.execute(sa.delete(m.Author))
    assert ids(session, m.Book) == [3]
    assert session.query(m.Loan).delete() == 1
    bob = session.get(m.Author, 2)
    assert session.execute(sa.delete(m.Author).where(m.Author.name.like("b%"), m.Author.books.any())).rowcount == 1
    assert bob not in session
    session.execute(sa.insert(m.Book), [{"id": key} for key in range(4, 154)])
    assert session.execute(sa.delete(m.Book)).rowcount == 150
    session.commit()
    pull(copy, vars(m).values(), lambda model, since: changes(session, model, since), "eu")
    assert (ids(copy, m.Author), ids(copy, m.Book), len(ids(copy, m.Book, **ALL))) == ([], [], 153)


@pytest.mark.parametrize("by_column", [False, True])
def test_keys_and_unique_values_are_reused(base, new_session, engine_name, by_column, monkeypatch) -> None:
    """A new row replaces a tombstone from a clock that is ahead, in all databases. A live row still blocks its values."""
    m = declare(base, by_column)
    author, session, copy = m.Author, new_session(base, engine_name), new_session(base)

    def replicated():
        session.commit()
        pull(copy, vars(m).values(), lambda model, since: changes(session, model, since), "eu")
        with copy.begin():
            return [tuple(row) for row in copy.query(author.id, author.name, author.stars).order_by(author.id)]

    with monkeypatch.context() as patch:
        patch.setattr(Synced, "sync_clock", Clock(source=SkewedSource(3600)))
        fill(session, m)
        session.execute(sa.delete(author).filter_by(id=1))
        assert replicated() == [(2, "bob", 3)]
    for key, name in [(2, "new"), (5, "bob")]:
        with pytest.raises(sa.exc.IntegrityError):
            session.execute(sa.insert(author), [{"id": 1, "name": "ann"}, {"id": key, "name": name}])
        session.rollback()
    session.add_all([author(id=1, name="amy"), author(id=3, name="ann")])
    assert replicated() == [(1, "amy", 3), (2, "bob", 3), (3, "ann", 3)]
    assert (session.get(author, 1).books, session.get(author, 1).nick) == ([], None)
    session.execute(sa.delete(author).where(author.id > 1))
    session.get(author, 1).name = "bob"
    session.merge(author(id=3, name="cat", nick="c"))
    assert replicated() == [(1, "bob", 3), (3, "cat", 3)]
    session.delete(session.get(author, 3))
    session.execute(sa.update(author).filter_by(id=1).values(name="cat", nick="c"))
    session.execute(sa.insert(author).values(id=2, name="dan"))
    session.execute(sa.insert(author).values([{"id": 3, "name": "eve"}]))
    assert replicated() == [(1, "cat", 3), (2, "dan", 3), (3, "eve", 3)]


def test_tombstones_release_a_parent_that_is_not_replicated(base, new_session, engine_name) -> None:
    """A tombstone gives up a nullable reference, and that update is sent. Any other reference raises an error with the remedy."""

    class Shelf(base):
        __tablename__ = "shelves"
        id = mapped_column(sa.Integer, primary_key=True)

    class Box(Synced, base):
        __tablename__ = "boxes"
        id = mapped_column(sa.Integer, primary_key=True)
        shelf = mapped_column(sa.ForeignKey("shelves.id"))
        home = mapped_column(sa.ForeignKey("shelves.id"), nullable=False)

    session = new_session(base, engine_name)
    session.execute(sa.insert(Shelf), [{"id": 1}, {"id": 2}, {"id": 3}])
    session.add_all([Box(id=1, shelf=1, home=3), Box(id=2, shelf=2, home=3)])
    session.execute(sa.delete(Box))
    session.commit()
    since = changes(session, Box)["cursor"]
    session.delete(session.get(Shelf, 1))
    session.commit()
    assert [(row["id"], row["shelf"]) for row in changes(session, Box, since)["rows"]] == [(1, None)]
    with pytest.raises(sa.exc.IntegrityError, match=r"Make boxes\.home nullable"):
        session.execute(sa.delete(Shelf).filter_by(id=3))
    assert ids(session, Shelf) == [2, 3]


def test_an_update_by_key_frees_a_unique_value(base, new_session, engine_name) -> None:
    """A bulk update can take the unique value of a tombstone."""
    m = declare(base)
    author, session = m.Author, new_session(base, engine_name)
    fill(session, m)
    session.execute(sa.delete(author).filter_by(id=1))
    session.execute(sa.update(author), [{"id": 2, "name": "ann"}])
    assert session.query(author.id, author.name).all() == [(2, "ann")]


def test_trees_and_indexes_on_expressions(base, new_session) -> None:
    """A cascade ends although rows form a cycle, and a value is freed in an index on ``lower()``."""

    class Folder(Synced, base):
        __tablename__ = "folders"
        id = mapped_column(sa.Integer, primary_key=True)
        name = mapped_column(sa.String(9), nullable=False)
        parent = mapped_column(sa.ForeignKey("folders.id", ondelete="CASCADE"))

    sa.Index("names", sa.func.lower(Folder.name), unique=True)
    session = new_session(base)
    session.add_all([Folder(id=key, name=name, parent=key % 3 + 1) for key, name in enumerate("abc", 1)])
    session.execute(sa.delete(Folder).filter_by(id=1))
    session.add(Folder(id=4, name="B"))
    assert (ids(session, Folder), ids(session, Folder, **ALL)) == ([4], [1, 2, 3, 4])


def test_a_link_takes_over_its_tombstone(base, new_session, engine_name) -> None:
    """A unique pair of foreign keys has no spare value, so an insert reuses the row, and an update is refused."""
    m = declare(base)
    session = new_session(base, engine_name)
    fill(session, m)
    session.add_all([old := m.Loan(book=1, reader=1), other := m.Loan(book=2, reader=1)])
    session.flush()
    session.delete(old)
    with pytest.raises(ReplicationError, match="no spare value"):
        session.execute(sa.update(m.Loan).values(book=1))
    session.add(m.Loan(book=1, reader=1))
    assert ids(session, m.Loan) == ids(session, m.Loan, **ALL) == sorted([old.id, other.id])


def test_asyncio(base, new_session) -> None:
    """An ``AsyncSession`` deletes, hides and reuses rows too."""
    m = declare(base)
    session = new_session(base, "postgresql")
    fill(session, m)

    async def replace_author():
        async with AsyncSession(create_async_engine(session.bind.url, poolclass=sa.NullPool)) as writer:
            await writer.delete(await writer.get(m.Author, 1))
            await writer.commit()
            assert await writer.get(m.Author, 1) is None
            writer.add(m.Author(id=1, name="ann"))
            await writer.commit()

    asyncio.run(replace_author())
    assert (ids(session, m.Author), ids(session, m.Book)) == ([1, 2], [3])


def test_sqlmodel(new_session, engine_name) -> None:
    """A typical FastAPI application needs only the mixin, and its schemas do not change."""

    class Base(sqlmodel.SQLModel, registry=orm.registry()):
        pass

    class UserBase(Base):
        email: str = sqlmodel.Field(unique=True, index=True, max_length=255)

    class User(Synced, UserBase, table=True):
        id: UUID = sqlmodel.Field(default_factory=uuid4, primary_key=True)
        items: list["Item"] = sqlmodel.Relationship(back_populates="owner", cascade_delete=True)

    class ByColumn(Synced):
        sync_by_column = True

    class Item(ByColumn, Base, table=True):
        id: UUID = sqlmodel.Field(default_factory=uuid4, primary_key=True)
        title: str = sqlmodel.Field(max_length=255)
        owner_id: UUID = sqlmodel.Field(foreign_key="user.id", ondelete="CASCADE")
        owner: User | None = sqlmodel.Relationship(back_populates="items")

    copy = new_session(Base)
    with sqlmodel.Session(new_session(Base, engine_name).bind) as session:
        for _ in range(2):
            for old in session.exec(sqlmodel.select(User)).all():
                session.delete(old)
                session.commit()
            user = User.model_validate(UserBase(email="ann@example.com"))
            item = Item.model_validate({"title": "old"}, update={"owner_id": user.id})
            session.add_all([user, item, spare := Item(title="spare", owner=user)])
            session.commit()
        item.sqlmodel_update({"title": "new"})
        spare.deleted = True
        session.commit()
        session.refresh(item)
        assert item.model_dump() == {"id": item.id, "title": "new", "owner_id": user.id}
        assert set(User.model_json_schema()["properties"]) == {"id", "email"}
        session.commit()
        pull(copy, [User, Item], lambda model, since: changes(session, model, since), "eu")
        assert [each.title for each in copy.query(User).one().items] == ["new"]
        assert session.exec(sqlmodel.delete(Item)).rowcount == 1
        assert len(ids(session, Item, **ALL)) == 4


def test_deleted_rows_are_restored(base, new_session, capsys) -> None:
    """The manual's statements list the newest tombstone first, and the restored row reaches another database."""
    m = declare(base)
    session, copy = new_session(base), new_session(base)
    fill(session, m)
    for key in (3, 1):
        session.execute(sa.delete(m.Book).filter_by(id=key))
        session.commit()
    names = {"session": session, "Book": m.Book, "select": sa.select, "update": sa.update, "wrong_keys": [1]}
    pull(copy, vars(m).values(), lambda model, since: changes(session, model, since), "eu")
    exec(source("operations/replication.md", "Book.sync_version.desc()"), names)
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == ["1", "3"]
    exec(source("operations/replication.md", "wrong_keys"), names)
    pull(copy, vars(m).values(), lambda model, since: changes(session, model, since), "eu")
    assert ids(copy, m.Book) == [1, 2]
