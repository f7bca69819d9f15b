"""The recipes of ``docs/operations/tables.md``, as the page prints them."""

from tests.docs.pages import source

PAGE = "operations/tables.md"
RECOMPUTE = source("reference/tables.md", "DELETE FROM results")
BILL_ASIDES = source(PAGE, "RETURNING reason")
#: The page's changes for a stream with a ``unit``.
NUMERIC = "window_start timestamptz, window_end timestamptz", "window_start numeric, window_end numeric"
IN_MILLISECONDS = "window_end +", "to_timestamp(window_end / 1000) +"


def migrate(database, *changes):
    """Create all tables as an administrator. Returns the URL of a role that may create nothing."""
    if not database.sql("SELECT 1 FROM pg_roles WHERE rolname = 'collector'"):
        database.sql("CREATE ROLE collector LOGIN")
    database.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC")
    database.sql(source(PAGE, "CREATE TABLE results", *changes))
    return database.url.replace("postgres@", "collector@")


def final_rows(database, *changes):
    """The key and the value of each final row."""
    rows = database.sql(source(PAGE, "<= ALL", *changes))
    return [(key, value) for key, *_, value in rows]
