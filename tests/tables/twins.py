"""Databases that receive the same writes in two ways, and the comparison of their errors."""

import re
from contextlib import contextmanager

from tests.tables.operating import NUMERIC, migrate
from tests.tables.setups import SETUPS
from tests.tables.storage import Database

PLACEHOLDERS = {
    "s": {"rounded": "numeric(12, 2)", "middle": "60"},
    None: {"rounded": "timestamptz(3)", "middle": "'2026-02-01Z'"},
}
DEFAULT_GRANTS = """ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO collector;
    ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO collector"""


def described(error):
    # Of several characters that LATIN1 lacks, the message may name any.
    message = re.sub(r" 0x\w\w", "", str(error).partition("\n")[0])
    return type(error), message, getattr(error, "__notes__", [])


@contextmanager
def new_database(host, name, setup, unit):
    import psycopg

    options = "ENCODING LATIN1 LOCALE 'C' TEMPLATE template0" if setup == "latin1" else ""
    url = f"postgresql://postgres@/{name}?host={host}"
    with psycopg.connect(host=host, user="postgres", autocommit=True) as server:
        server.execute(f"CREATE DATABASE {name} {options}")
        try:
            with psycopg.connect(url, autocommit=True) as connection:
                database = Database("postgresql", url, connection)
                changes = [NUMERIC] if unit else []
                database.url = migrate(database, *changes)
                database.sql(DEFAULT_GRANTS)
                database.sql(SETUPS[setup].format(database=name, **PLACEHOLDERS[unit]))
                yield database
        finally:
            server.execute(f"DROP DATABASE {name} WITH (FORCE)")
