"""Generates random sources, conditions and queries."""

from collections import Counter
from typing import Any, NamedTuple

import sqlalchemy as sa
from sqlalchemy import orm

from tests.orms.sqlalchemy_twin.choices import Choices


class Source(NamedTuple):
    """Something to select from. ``c`` has its columns, and ``name`` is its name in SQL."""

    item: Any
    c: Any
    name: str
    #: The model, if ``item`` is an ORM entity.
    model: Any = None
    has_unique_ids: bool = True


class Queries(Choices):
    """Builds and runs one query. ``depth`` is the number of subqueries that may still be nested."""

    def __init__(self, models, session, seed, tenant):
        super().__init__(seed)
        self.m, self.session = models, session
        self.dialect = session.bind.dialect
        self.parameters = {}
        self.execution_options = self._execution_options(tenant)
        self.encloses_text = False
        self.has_bare_text = False

    def _execution_options(self, tenant):
        options = {
            "tenant": {"schema_translate_map": {None: tenant}},
            "no cache": {"compiled_cache": None},
            "populate": {"populate_existing": True, "autoflush": False},
            "none": {},
        }
        return options[self.form("options", "tenant", "tenant", "no cache", "populate", *["none"] * 4)]

    def execute(self, statement, parameters=None, **options):
        """Pass the execution options either to the statement or to the call."""
        options = self.execution_options | options
        if "compiled_cache" not in options and self.form("options go to", "statement", "call") == "statement":
            statement, options = statement.execution_options(**options), {}
        return self.session.execute(statement, parameters or self.parameters, execution_options=options)

    def set_options_on_connection(self):
        """A flush and a lazy load have no options of their own, so they need those of the connection."""
        self.session.connection().execution_options(**self.execution_options)

    def model(self):
        m = self.m
        return self.pick(*[m.Author, m.Book, m.Review] * 2, m.Novel, m.Edition, m.Copy, m.Team, m.Note, m.Memo)

    def entity(self, model):
        return Source(model, model, sa.inspect(model).base_mapper.local_table.name, model)

    def column(self, source):
        return getattr(source.c, self.pick("id", "n", "ref"))

    def relationship(self, source):
        names = [name for name in ("up", "down", "far") if hasattr(source.model, name)]
        return getattr(source.item, self.pick(*names))

    def source(self, depth, beside=()):
        model, name = self.model(), self.new_name()
        table = sa.inspect(model).base_mapper.local_table
        forms = ["alias"]
        if all(each.name != table.name for each in beside):
            forms += ["entity"] * 4 + ["table"] * 2
        if model is not self.m.Memo:
            forms += ["aliased"] * 2
        if depth:
            forms += ["subquery", "cte"] if model is self.m.Memo else ["subquery", "cte", "mapped"]
        match form := self.form("source", *forms):
            case "entity":
                return self.entity(model)
            case "table":
                return Source(table, table.c, table.name)
            case "alias":
                alias = table.alias(name)
                return Source(alias, alias.c, name)
            case "aliased":
                entity = orm.aliased(model, name=name)
                return Source(entity, entity, name, model)
            case "mapped":
                entity = orm.aliased(model, sa.select(model).where(model.n != self.number()).subquery(name))
                return Source(entity, entity, name, model)
        query = self.query(depth - 1, lambda each: [self.column(each).label(key) for key in ("id", "n", "ref")])
        derived = query.cte(name) if form == "cte" else query.subquery(name)
        return Source(derived, derived.c, name, has_unique_ids=False)

    def link(self, left, right):
        if self.form("link", "text", *["columns"] * 7) == "text":
            return sa.text(f"{left.name}.ref = {right.name}.n OR {left.name}.n = {right.name}.ref")
        return self.column(left) == self.column(right)

    def condition(self, depth, sources):
        source = self.pick(*sources)
        column = self.column(source)
        forms = ["compare", "compare", "null", "text", "parameter"]
        if depth:
            forms += ["in", "exists", "count", "logic", "any" if source.model else "in"]
        match self.form("condition", *forms):
            case "null":
                return self.pick(column.is_(None), column.is_not(None))
            case "text":
                return self._text(source, sources)
            case "parameter":
                key = self.new_name()
                self.parameters[key] = self.number()
                return self.pick(column > sa.bindparam(key), sa.text(f"{source.name}.n >= :{key}"))
            case "in":
                query = self.query(depth - 1, lambda each: [sa.func.coalesce(self.column(each), 0)])
                return self.pick(column.in_, column.not_in)(query)
            case "exists":
                exists = self._correlated(depth, sources, sa.literal_column("1")).exists()
                return self.pick(exists, ~exists)
            case "count":
                return self.count(depth, sources) > self.number() // 2
            case "any":
                related = self.relationship(source)
                test = related.any if related.property.uselist else related.has
                found = test(*self.pick([], [related.property.mapper.class_.n >= self.number()]))
                return self.pick(found, ~found)
            case "logic":
                combine = self.pick(sa.or_, sa.and_)
                return combine(self.condition(depth - 1, sources), self.condition(depth - 1, sources))
        return self.pick(column.__gt__, column.__ne__, column.__le__)(self.number())

    def _text(self, source, sources):
        sql = f"{source.name}.n = {self.number()} OR {source.name}.ref > 4"
        # A stated limit: plain SQLAlchemy applies the criteria of a subclass only to the last operand of bare text.
        if self.encloses_text or any(each.model is self.m.Novel for each in sources):
            sql = f"({sql})"
        else:
            self.has_bare_text = True
        column = self.column(source)
        return self.pick(sa.text(sql), sa.literal_column(sql, sa.Boolean), column.op("= 1 OR 2 =")(column))

    def conditions(self, depth, sources):
        return [self.condition(depth, sources) for _ in range(self.pick(0, 1, 1, 1, 2))]

    def _correlated(self, depth, outer, value):
        inner = self.source(depth - 1, outer)
        query = sa.select(value).select_from(inner.item).where(self.column(inner) == self.column(self.pick(*outer)))
        return self.pick(query, query.correlate_except(inner.item))

    def count(self, depth, outer):
        """A correlated subquery that counts rows."""
        return self._correlated(depth, outer, sa.func.count()).scalar_subquery()

    def _join_options(self):
        kinds = ["inner", "outer"] * 4
        if self.dialect.name != "mariadb":
            kinds.append("full")
        kind = self.form("join", *kinds)
        return {"isouter": kind == "outer", "full": kind == "full"}

    def join(self, depth, beside=()):
        """A join object, which may have another join on its right, and its sources."""
        left = self.source(depth, beside)
        right = self.source(depth, (*beside, left))
        item, sources = right.item, (left, right)
        if self.one_in(4):
            third = self.source(0, (*beside, *sources))
            item = sa.join(item, third.item, self.link(right, third), isouter=self.one_in(2))
            sources += (third,)
        join = self.pick(sa.join, orm.join)
        return join(left.item, item, self.link(left, right), **self._join_options()), sources

    def query(self, depth, columns, select=sa.select):
        """A SELECT of ``columns(source)``."""
        form = self.form("query", "single", "single", "object", "method", "implicit", "relationship")
        if form == "object":
            item, sources = self.join(depth)
        else:
            first = self.source(depth)
            item, sources = first.item, (first,)
        if form in ("method", "implicit"):
            sources += (self.source(depth, sources),)
        elif form == "relationship" and first.model:
            related, name = self.relationship(first), self.new_name()
            entity = orm.aliased(related.property.mapper.class_, name=name)
            sources += (Source(entity, entity, name, related.property.mapper.class_),)

        query = select(*columns(self.pick(*sources))).select_from(item).correlate(None)
        if form == "method":
            query = query.join(sources[1].item, self.link(*sources), **self._join_options())
        elif form == "implicit":
            query = query.where(self.column(sources[0]) == self.column(sources[1]))
        elif form == "relationship" and first.model:
            query = query.join(related.of_type(entity), isouter=self.one_in(2))
        query = query.where(*self.conditions(depth, sources))
        if self.one_in(8):
            combine = self.pick(query.union, query.union_all, query.except_, query.intersect)
            return combine(select(*columns(self.source(0))).correlate(None))
        return query.distinct() if self.one_in(6) else query

    def criteria(self):
        """The application's own loader criteria, as for tenants."""
        if self.form("criteria", "some", *["none"] * 7) == "none":
            return []
        model = self.pick(self.m.Author, self.m.Book, self.m.Review)
        return [orm.with_loader_criteria(model, model.n != self.number(), include_aliases=True)]

    def select(self):
        is_legacy = self.form("select", "legacy", *["select"] * 3) == "legacy"
        select = self.session.query if is_legacy else sa.select
        query = self.query(self.pick(1, 1, 2), lambda each: [each.c.id, self.column(each).label("value")], select)
        query = query.options(*self.criteria())
        if not is_legacy:
            return Counter(self.execute(query))
        self.set_options_on_connection()
        return self.pick(Counter, orm.Query.count)(query.params(self.parameters))

    def load(self):
        """The keys of some objects, and of the objects in one of their relationships."""
        self.set_options_on_connection()
        source = self.entity(self.model())
        related = self.relationship(source)
        query = sa.select(source.item).where(self.condition(1, (source,))).order_by(source.c.id)
        loaders = ("joinedload", "selectinload", "subqueryload", "lazyload", "immediateload", "contains_eager")
        loader = getattr(orm, self.form("loader", *loaders))
        if loader is orm.contains_eager:
            query = query.outerjoin(related).options(loader(related))
        else:
            narrowed = related.and_(related.property.mapper.class_.n != self.number())
            query = query.limit(self.pick(None, 3)).options(loader(self.pick(related, narrowed)))
        rows = self.execute(query.options(*self.criteria())).scalars().unique()
        return [(row.id, _ids(getattr(row, related.key))) for row in rows]


def _ids(related):
    if isinstance(related, list):
        return sorted(each.id for each in related)
    return None if related is None else related.id
