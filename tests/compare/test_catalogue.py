"""On PostgreSQL, the printed SQL works with any schemas and roles, and unrelated locks do not delay ``compare``."""

import re
import uuid

import psycopg
import pytest

from tests.compare.topic import counts

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]
SWITCHED = {"ann": 9, "bot": 5}


@pytest.fixture
def sql(topic):
    """Runs SQL beside the tables ``old`` and ``new``, and the empty schema ``Other``."""
    topic.change_query()
    topic.database.sql('CREATE SCHEMA "Other"')
    yield topic.database.sql
    topic.database.sql('RESET ROLE; DROP SCHEMA "Other" CASCADE')


@pytest.fixture
def role(sql):
    """The quoted name of a role that may read the old table, and create views."""
    name = f'"Team {uuid.uuid4().hex}"'
    sql(f"CREATE ROLE {name}; GRANT SELECT ON old TO {name}; GRANT CREATE ON SCHEMA public TO {name}")
    yield name
    sql(f"RESET ROLE; DROP OWNED BY {name} CASCADE; DROP ROLE {name}")


def grants_in(*texts):
    return " ".join(re.findall(r"GRANT .*?;", " ".join(texts)))


def warnings_about(found, view):
    return [each for each in found["warnings"] if repr(view) in each]


@pytest.mark.parametrize("view", ["calls", '"Other".calls', '"Other"."A ""{b}"" 100%"', None])
def test_the_sql_does_not_depend_on_the_search_path(topic, sql, view):
    """The session that runs the SQL prefers another schema, which has empty tables with the same names."""
    sql('CREATE TABLE "Other".old (LIKE old); CREATE TABLE "Other".new (LIKE new)')
    if view:
        sql(f"CREATE VIEW {view} AS SELECT * FROM old")
    printed = topic.compare(300)["sql"]
    sql(f'SET search_path = "Other", public; {printed} RESET search_path')
    assert topic.rows_by_user(view or "new_view") == SWITCHED


@pytest.mark.parametrize("name", ["Calls_0", "new"])
def test_an_earlier_table_keeps_its_schema_and_its_name(topic, sql, name):
    """The first table was archived, perhaps under the name of the second table."""
    topic.switch(300)
    topic.follow("third", counts())
    sql(f'ALTER TABLE old SET SCHEMA "Other"; ALTER TABLE "Other".old RENAME TO "{name}"')
    topic.switch(480, ("new", "third"))
    assert topic.rows_by_user("new_view") == {"ann": 9, "bot": 6}


def test_a_table_with_the_same_name_is_another_table(topic, sql):
    """The view is neither rewritten nor mentioned."""
    sql('CREATE TABLE "Other".old (LIKE old); CREATE VIEW report AS SELECT old.key FROM "Other".old, "Other".old AS b')
    sql("CREATE VIEW label AS SELECT 'FROM old' AS label; CREATE TEMPORARY VIEW scratch AS SELECT * FROM old")
    assert not re.search("report|label|scratch", str(topic.compare(300)))


@pytest.mark.parametrize(
    ("definition", "lock"),
    [
        ("VIEW report AS SELECT key FROM {customers} AS c, old", "LOCK {customers}"),
        ("VIEW report AS SELECT key FROM {customers} AS c, old", "DROP TABLE {customers} CASCADE"),
        ("MATERIALIZED VIEW report AS SELECT * FROM old", "REFRESH MATERIALIZED VIEW report"),
    ],
)
def test_a_locked_view_is_named_without_waiting(topic, sql, monkeypatch, definition, lock):
    """A migration or a refresh holds its lock for longer than the command runs."""
    customers = '"Other".customers'
    sql(f"CREATE TABLE {customers} (name text); CREATE VIEW unrelated AS SELECT * FROM {customers}")
    sql(f"CREATE VIEW calls AS SELECT * FROM old; CREATE {definition.format(customers=customers)}")
    monkeypatch.setenv("PGOPTIONS", "-c lock_timeout=5s")
    with psycopg.connect(topic.database.url) as job:
        job.execute(lock.format(customers=customers))
        found = topic.compare(300)
    assert warnings_about(found, "report")
    assert "report" not in found["sql"]
    assert '"calls"' in found["sql"]


def test_a_joined_view_does_not_lose_an_earlier_table(topic, sql):
    """Its definition is not read, but the catalogue lists its tables."""
    topic.follow("third")
    sql("CREATE VIEW report AS SELECT key FROM flocktime_progress, (TABLE old UNION ALL TABLE new) AS calls")
    assert topic.compare(480, ("new", "third"))["sql"].startswith("-- ")


def test_the_cut_is_refused_until_the_owner_may_read_the_new_table(topic, sql, role):
    """After the printed ``GRANT``, the owner can run the printed SQL, and the view works."""
    sql(f"SET ROLE {role}; CREATE VIEW calls AS SELECT * FROM old; RESET ROLE")
    grant = f'GRANT SELECT ON "public"."new" TO {role};'
    assert grants_in(*topic.compare()["warnings"]) == grant
    assert grants_in(topic.compare(300)["problem"]) == grant
    sql(f"{grant} SET ROLE {role}")
    topic.switch(300)
    assert topic.rows_by_user("calls") == SWITCHED


def test_grants_on_columns_must_include_the_column_of_the_cut(topic, sql, role):
    """The owner needs no privilege on the columns that the view does not read."""
    sql(f"GRANT SELECT (key) ON new TO {role}; SET ROLE {role}; CREATE VIEW calls AS SELECT key FROM old; RESET ROLE")
    assert "GRANT" in topic.compare(300)["problem"]
    sql(f"GRANT SELECT (window_end) ON new TO {role}")
    topic.switch(300)
    assert topic.rows_by_user("calls") == SWITCHED


def test_the_owner_learns_which_privileges_on_schemas_it_lacks(topic, sql, role):
    """An administrator has created the view in a schema that the owner may not use."""
    sql(f'CREATE VIEW "Other".calls AS SELECT * FROM old; ALTER VIEW "Other".calls OWNER TO {role}')
    sql(f"GRANT SELECT ON new TO {role}; REVOKE USAGE ON SCHEMA public FROM PUBLIC")
    found = topic.compare(300)
    sql(f"{grants_in(*found['warnings'])} SET ROLE {role}; {found['sql']}")
    assert topic.rows_by_user('"Other".calls') == SWITCHED


def test_the_owner_of_a_complex_view_gets_the_grant_too(topic, sql, role):
    """The command does not change that view, so the cut stays safe."""
    sql(f"SET ROLE {role}; CREATE VIEW report AS SELECT count(*) FROM old; RESET ROLE")
    found = topic.compare(300)
    assert found["problem"] is None
    assert grants_in(*warnings_about(found, "report")) == f'GRANT SELECT ON "public"."new" TO {role};'


def test_with_security_invoker_the_readers_need_the_grant(topic, sql, role):
    """The owner is a superuser here, which does not help the readers."""
    if topic.database.connection.info.server_version < 150000:
        pytest.skip("security_invoker needs PostgreSQL 15")
    sql(f"CREATE VIEW calls WITH (security_invoker = on) AS SELECT * FROM old; GRANT SELECT ON calls TO {role}")
    warnings = warnings_about(topic.compare(300), "calls")
    assert "security_invoker=on" in warnings[0]
    assert grants_in(*warnings) == f'GRANT SELECT ON "public"."new" TO {role};'
