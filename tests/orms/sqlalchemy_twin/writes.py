"""Generates random INSERT, UPDATE and DELETE statements. It avoids only the limits that the manual states."""

from collections import Counter

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql, sqlite

from tests.orms.sqlalchemy_twin.queries import Queries, Source
from tests.orms.sqlalchemy_twin.schema import KEYS, LIVE_KEYS, key_values, only_columns_of, parent_values


class Statement(Queries):
    """Builds and runs one statement of any kind."""

    #: Whether an UPDATE assigns neither a unique column nor a foreign key, which ``from_statement`` does not check.
    is_simple_update = False

    def run(self):
        kinds = ["select", "select", "load", "insert", "insert", *["update"] * 3, *["delete"] * 3, "flush"]
        return getattr(self, self.form("kind", *kinds))()

    def _target_model(self):
        model = self.model()
        return self.m.Note if model is self.m.Memo else model

    def _target(self):
        model = self._target_model()
        table = model.__table__
        match self.form("target", "entity", "entity", "entity", "table", "table with attributes"):
            case "table":
                return Source(table, table.c, table.name)
            case "table with attributes":
                return Source(table, model, table.name)
        return self.entity(model)

    def _table(self, source):
        return self.m.Base.metadata.tables[source.name]

    def _parent(self, table):
        """A reference to a live row or a tombstone. A stated limit: a plain child can refer to a tombstone."""
        keys = LIVE_KEYS if table.name == "note" else (*LIVE_KEYS, *KEYS)
        return only_columns_of(table, parent_values(self.constants.choice(keys)))

    def _new_rows(self, table, count):
        """Rows whose keys and unique values are new, or belong to live rows or to tombstones."""
        keys = self.constants.sample(range(3, 16), count)
        codes = self.constants.sample(range(3, 16), count)
        rows = [key_values(key) | {"n": self.number(), "code": code} for key, code in zip(keys, codes, strict=True)]
        return [only_columns_of(table, row) | self._parent(table) for row in rows]

    def _largest(self, name):
        """A value from a subquery, which is often the unique value of a tombstone."""
        source = self.source(0)
        largest = sa.select(sa.func.max(source.c.id).label("id")).where(source.c.id < 5 + self.number())
        return sa.select(largest.correlate(None).subquery(name).c.id + 1).scalar_subquery()

    def insert(self):
        target = self._target()
        table = self._table(target)
        statement = sa.insert(target.item)
        forms = ["values", "subquery", "list", "parameters", "select"]
        if self.dialect.name != "mariadb":  # a stated limit: INSERT IGNORE cannot replace a tombstone
            forms.append("ignore")
        rows, parameters = self._new_rows(table, 2), None
        match self.form("insert", *forms):
            case "values":
                statement = statement.values(rows[0])
            case "subquery":
                name = "code" if "code" in table.c else "n"
                statement = statement.values(rows[0] | {name: self._largest(self.new_name())})
            case "list":
                statement = statement.values(rows)
            case "parameters":
                parameters = rows
            case "select":
                statement = self._insert_selected(statement, table)
            case "ignore":
                # A stated limit: a reference to a tombstone raises an error even in a row that is skipped.
                rows = [row | only_columns_of(table, parent_values(LIVE_KEYS[0])) for row in rows]
                dialect = sqlite if self.dialect.name == "sqlite" else postgresql
                statement = dialect.insert(target.item).values(rows).on_conflict_do_nothing()
        if self.one_in(3):
            return Counter(self.execute(statement.returning(target.c.id, target.c.n), parameters))
        self.execute(statement, parameters)
        return None

    def _insert_selected(self, statement, table):
        """A stated limit: INSERT ... SELECT cannot replace a tombstone, so the keys are new."""
        found = self.query(1, lambda each: [each.c.id.label("id")]).subquery()
        names = list(only_columns_of(table, key_values(0)))
        columns = [(found.c[0] + 100).label(name) for name in names]
        return statement.from_select(names, sa.select(*columns).where(found.c[0] > 0).distinct())

    def update(self):
        target = self._target()
        table = self._table(target)
        statement, sources = sa.update(target.item), (target,)
        forms = ["constant", "expression", "subquery", "from", "from"]
        if self.dialect.name == "mariadb":
            forms.append("join")
        match self.form("update", *forms):
            case "constant":
                values = {"n": 7}
            case "expression":
                values = {"n": target.c.n + 10}
            case "subquery":
                values = {"n": self.count(1, sources) + 10}
            case "from":
                other = self.source(1, sources)
                sources += (other,)
                link, value = self._value_from(target, other)
                statement, values = statement.where(link), {"n": value}
            case "join":
                return self._update_join(table)
        # flocktime runs further queries for a unique column and for a foreign key.
        if "code" in table.c and self.one_in(2):
            values["code"] = self.pick(target.c.id + 20, 3 + self.number(), self._largest(self.new_name()))
        if self.one_in(4):
            values |= self._parent(table)
            values.pop(self.pick("up_shelf", None), None)  # a part of a composite key
        self.is_simple_update = len(values) == 1
        if not target.model:  # SQLAlchemy 2.0 could take a name for a column of another model
            values = {table.c[name]: value for name, value in values.items()}
        return self._write(statement.values(values), sources, values)

    def _value_from(self, target, other):
        """The condition and the value of UPDATE ... FROM. If several rows could give a value, the database would take any."""
        if not other.has_unique_ids:
            return self.column(target) == self.column(other), 7
        self.encloses_text = True
        link = self.pick(target.c.ref == other.c.id, sa.text(f"{target.name}.ref = {other.name}.id"))
        return link, other.c.n + 10

    def _update_join(self, table):
        other = self._target_model().__table__.alias(self.new_name())
        joined = table.join(other, table.c.ref == other.c.id, isouter=self.one_in(2))
        sources = (Source(table, table.c, table.name), Source(other, other.c, other.name))
        statement = sa.update(joined).values({table.c.n: sa.func.coalesce(other.c.n, 5) + 10})
        return self.execute(statement.where(*self.conditions(0, sources))).rowcount

    def delete(self):
        target = self._target()
        statement, sources = sa.delete(target.item), (target,)
        if self.dialect.name == "mariadb" and target.name in ("author", "book", "edition"):
            # MariaDB runs the actions of foreign keys row by row, so the rest of the statement may or may not see them.
            return self._write(statement, sources, depth=0)
        forms = ["alone"] * 4
        if self.dialect.name != "sqlite":
            forms += ["implicit", "using", "using a join"] if hasattr(statement, "using") else ["implicit"]
        form = self.form("delete", *forms)
        if form == "alone":
            return self._write(statement, sources)
        if form == "using a join":
            item, others = self.join(1, sources)
        else:
            others = (self.source(1, sources),)
            item = others[0].item
        if form != "implicit":
            statement = statement.using(item)
        # A stated limit: flocktime applies the criteria of subclasses and options to these tables, and the twin does not.
        if any(each.model in (self.m.Novel, self.m.Memo) for each in others):
            return self.delete()
        statement = statement.where(self.column(target) == self.column(self.pick(*others)))
        return self._write(statement, sources + others)

    def _write(self, statement, sources, values=None, depth=2):
        """Finish and run an UPDATE or DELETE. The result includes what it does to the objects in the session."""
        target = sources[0]
        statement = statement.where(*self.conditions(min(depth, self.pick(1, 1, 2)), sources))
        if statement.is_update or len(sources) == 1:
            criteria = self.criteria()
            # A stated limit: plain SQLAlchemy applies loader criteria only to the last operand of bare text.
            if not self.has_bare_text:
                statement = statement.options(*criteria)
        options = {"synchronize_session": self.pick("auto", "auto", "fetch", "evaluate", False)}
        loaded = []
        if target.model:
            loaded = self.execute(sa.select(target.model).order_by(target.c.id)).scalars().all()
            if self.form("strategy", "core_only", *["auto"] * 7) == "core_only":
                options["dml_strategy"] = "core_only"
        form = self.form("write", *self._forms_of_write(statement, target))
        if form == "legacy":
            query = self.session.query(target.model).filter(*statement._where_criteria).params(self.parameters)
            self.set_options_on_connection()
            synchronize = options["synchronize_session"]
            result = query.update(values, synchronize) if values else query.delete(synchronize)
        elif form == "from_statement":
            query = sa.select(target.c.id, target.c.n).from_statement(statement.returning(target.c.id, target.c.n))
            return Counter(self.execute(query, synchronize_session=False))
        elif form == "returning":
            result = Counter(self.execute(self._returning(statement, target), **options))
        else:
            result = self.execute(*self._in_form(form, statement, target), **options).rowcount
        if self.dialect.name == "sqlite" and self.taken & {("write", "cte"), ("source", "cte")} and form != "returning":
            result = None  # sqlite3 counts no rows for a statement that starts with WITH
        # Plain SQLAlchemy misses objects if a CTE contains an INSERT. Its old versions also mix up the parts of a key.
        if form.startswith("archive") or (target.model is self.m.Edition and sa.__version__.startswith("2.0.")):
            return result
        return result, [vars(row).get("n", "expired") if row in self.session else "gone" for row in loaded]

    def _forms_of_write(self, statement, target):
        forms = ["plain"] * 3
        # In a lambda, plain SQLAlchemy can keep the parameters that a subquery or CTE in FROM had in an earlier call.
        if not self.taken & {("source", "subquery"), ("source", "cte"), ("source", "mapped")}:
            forms.append("lambda")
        if not target.model:
            forms.append("many")
        elif not getattr(statement, "_extra_froms", ()):
            forms.append("legacy")
        if self.dialect.name != "mariadb":  # a stated limit: it has no UPDATE ... RETURNING
            forms += ["returning", "returning", "cte"]
            if target.model and statement.is_update and self.is_simple_update:
                forms.append("from_statement")
        if self.dialect.name == "postgresql":
            forms += ["archive", "archive first"]
        return forms

    def _returning(self, statement, target):
        other = self.m.Author if target.name == "review" else self.m.Review
        count = sa.select(sa.func.count()).where(other.n >= target.c.n).correlate_except(other).scalar_subquery()
        if self.dialect.name == "sqlite" and statement.is_delete and other is self.m.Review:
            count = target.c.ref  # SQLite does not define whether RETURNING sees the effects of a cascade
        return statement.returning(target.c.id, self.pick(target.c.n, count))

    def _in_form(self, form, statement, target):
        """The statement to execute, and its parameters."""
        name = self.new_name()
        match form:
            case "lambda" if not self.parameters:
                return sa.lambda_stmt(lambda: statement), None
            case "many":
                keys = self.constants.sample(KEYS, 3)
                statement = statement.where(target.c.id == sa.bindparam("key"))
                return statement, [self.parameters | {"key": key} for key in keys]
            case "cte":
                keys = self.query(0, lambda each: [each.c.id]).cte(name)
                return statement.add_cte(keys).where(sa.text(f"{target.name}.id IN (SELECT id FROM {name})")), None
            case "archive":
                return statement.add_cte(self._archive().cte(name)), None
            case "archive first":
                archived = self._archive().returning(self.m.Team.__table__.c.id).cte(name)
                return statement.where(target.c.id.in_(sa.select(archived.c.id - 100))), None
        return statement, None

    def _archive(self):
        """An INSERT that fails if it runs twice."""
        source = self.source(0)
        return self.m.Team.__table__.insert().from_select(["id"], sa.select(source.c.id + 100).correlate(None))

    def flush(self):
        self.set_options_on_connection()
        source = self.entity(self._target_model())
        table = self._table(source)
        form = self.form("flush", "add", "merge", "change", "delete")
        if form in ("add", "merge"):
            for row in self._new_rows(table, 2):
                getattr(self.session, form)(source.model(**row))
            return self.session.flush()
        query = sa.select(source.model).where(self.condition(1, (source,))).order_by(source.c.id)
        rows = self.execute(query).scalars().all()
        if form == "delete":
            for row in rows:
                self.session.delete(row)
        elif rows:
            for name, value in self._new_rows(table, 1)[0].items():
                if name not in key_values(0):
                    setattr(rows[0], name, value)
        return self.session.flush()
