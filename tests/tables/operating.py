"""The recipes of ``docs/operations/tables.md``, as the page prints them."""

from contextlib import contextmanager

from tests.docs.pages import recipe, source

PAGE = "operations/tables.md"
RECOMPUTE = source("reference/tables.md", "DELETE FROM results")
BILL_ASIDES = source(PAGE, "SET billed_at")
#: The page's changes for a stream with a ``unit``.
NUMERIC = "window_start timestamptz, window_end timestamptz", "window_start numeric, window_end numeric"
IN_MILLISECONDS = "window_end +", "to_timestamp(window_end / 1000) +"


def migrate(database, *changes):
    """Create all tables as an administrator. Returns the URL of a role that may create nothing."""
    if not database.sql("SELECT 1 FROM pg_roles WHERE rolname = 'collector'"):
        database.sql("CREATE ROLE collector LOGIN")
    database.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC")
    database.sql(source(PAGE, "CREATE TABLE results", *changes))
    database.sql(source(PAGE, "CREATE TABLE asides"))
    return database.url.replace("postgres@", "collector@")


def final_rows(database, *changes):
    """The key and the value of each final row."""
    rows = database.sql(source(PAGE, "<= ALL", *changes))
    return [(key, value) for key, *_, value in rows]


@contextmanager
def storing_asides(url, **replaced):
    """Yield the function ``store_aside``. ``replaced`` overrides global names of the recipe."""
    names = recipe(PAGE, "def store_aside", ('os.environ["DATABASE_URL"]', repr(url)))
    names.update(replaced)
    try:
        yield names["store_aside"]
    finally:
        names["connection"].close()  # The recipe may have replaced its first connection.
