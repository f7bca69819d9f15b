"""The settings and the role of a session neither change nor hide replicated rows."""

from __future__ import annotations

from contextlib import ExitStack
from datetime import UTC, datetime
from decimal import Decimal
from uuid import uuid4

import pytest
import sqlalchemy as sa
from django.db import connections
from sqlalchemy.orm import mapped_column

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication.sqlalchemy import Replicated, changes
from tests.orms.sites import SITES

SERVERS = ["postgresql", "mariadb", "mysql"]
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)


def run_in_session(site, statement):
    """Run SQL on the connection that the site replicates over, and return the first value."""
    with site.transaction():
        if hasattr(site, "session"):
            result = site.session.connection().exec_driver_sql(statement)
            return result.scalar() if result.returns_rows else None
        with connections[site.alias].cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchone()[0] if cursor.description else None


@pytest.fixture
def readings(new_database, orm):
    """A function that opens a site with the table ``readings``, whose columns get these types."""
    with ExitStack() as stack:

        def open_new(engine_name, **types):
            site = SITES[orm](new_database(engine_name))
            stack.callback(site.close)
            site.create("Reading")
            for name, kind in types.items():
                change = f"ALTER {name} TYPE {kind}" if engine_name == "postgresql" else f"MODIFY {name} {kind}"
                site.sql(f"ALTER TABLE readings {change}")
            return site

        yield open_new


def test_floats_keep_their_digits(readings):
    """Also in a key, and the sessions keep their setting."""
    eu, us = readings("postgresql"), readings("postgresql")
    written = [(number / 7, 1783936800.123456) for number in range(20)]
    for depth, level in written:
        eu.save("Reading", depth=depth, level=level)
    for site in (eu, us):
        run_in_session(site, "SET extra_float_digits = 0")
    batch = eu.changes(model="Reading")
    with us.transaction():
        us.apply(batch, "eu", "Reading")
        assert run_in_session(us, "SHOW extra_float_digits") == "0"
    assert run_in_session(eu, "SHOW extra_float_digits") == "0"
    run_in_session(us, "RESET extra_float_digits")
    assert us.sql("SELECT depth, level FROM readings ORDER BY depth") == written


@pytest.mark.parametrize("engine_name", SERVERS)
def test_single_precision_values(readings, engine_name):
    """They are sent with the digits that identify them, and no more."""
    site = readings(engine_name, level="FLOAT(24)")
    levels = [113.40627, 0.1, 16777215.0, 3.4028233e38, None]
    for depth, level in enumerate(levels):
        site.save("Reading", depth=depth, level=level)
    assert [row["level"] for row in site.changes(model="Reading")["rows"]] == levels


@pytest.mark.parametrize("engine_name", ["mariadb", "mysql"])
def test_single_precision_values_that_load_as_decimals(base, new_session, engine_name):
    """A price of 19.99 is not sent as 19.9899997711."""

    class Price(Replicated, base):
        __tablename__ = "prices"
        sync_clock = Clock()
        id = mapped_column(sa.Integer, primary_key=True)
        amount = mapped_column(sa.Float(asdecimal=True))

    session = new_session(base, engine_name)
    session.add(Price(amount=Decimal("19.99")))
    session.commit()
    (row,) = changes(session, Price)["rows"]
    assert Decimal(row["amount"]) == Decimal("19.99")


@pytest.mark.parametrize("engine_name", ["mariadb", "mysql"])
def test_the_greatest_single_precision_value(readings, engine_name):
    """It is not rounded up to a number that the receiver rejects."""
    eu, us = readings(engine_name, level="FLOAT(24)"), readings(engine_name, level="FLOAT(24)")
    eu.save("Reading", depth=0, level=3.402823466e38)
    us.pull(eu, "Reading")
    assert us.sql("SELECT level * 1e0 FROM readings") == eu.sql("SELECT level * 1e0 FROM readings")


@pytest.mark.parametrize("engine_name", SERVERS)
def test_single_precision_in_a_key(readings, engine_name):
    """Both the sender and the receiver refuse the table."""
    single, double = readings(engine_name, depth="FLOAT(24)"), readings(engine_name)
    double.save("Reading", depth=0.1)
    for receiver, sender in [(single, double), (double, single)]:
        with pytest.raises(ReplicationError, match="contains depth, a single-precision float"):
            receiver.pull_tables(["Reading"], sender.fetch, "other")


@pytest.mark.parametrize("kind", ["timestamp", "timestamptz"])
@pytest.mark.parametrize(
    ("model", "table", "column"), [("Reading", "readings", "taken"), ("Sample", "samples", "moment")]
)
def test_time_zones_on_postgresql(open_site, orm, kind, model, table, column):
    """A datetime arrives unchanged, whether or not the model and the column have a zone. The session keeps its zone."""
    eu, us = open_site(orm, "postgresql"), open_site(orm, "postgresql")
    for site in (eu, us):
        site.create("Reading")
        site.sql(f"ALTER TABLE {table} ALTER {column} TYPE {kind}")
    eu.save(model, **({"depth": 1} if model == "Reading" else {}))
    eu.sql(f"UPDATE {table} SET {column} = '{NOON}'")
    run_in_session(us, "SET TimeZone = 'America/New_York'")
    batch = eu.changes(model=model)
    with us.transaction():
        us.apply(batch, "eu", model)
        assert run_in_session(us, "SHOW TimeZone") == "America/New_York"
    assert us.sql(f"SELECT extract(epoch FROM {column}) FROM {table}") == [(NOON.timestamp(),)]


@pytest.mark.parametrize("orm", ["sqlalchemy"])
def test_a_time_zone_with_autocommit(readings):
    """Without a transaction the zone cannot be changed safely, so the batch is refused."""
    eu, us = readings("postgresql"), readings("postgresql", taken="timestamptz")
    eu.save("Reading", depth=1, taken=NOON)
    run_in_session(us, "SET TimeZone = 'America/New_York'")
    us.session.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
    with pytest.raises(ReplicationError, match="time zone America/New_York would shift"):
        us.apply(eu.changes(model="Reading"), "eu", "Reading")
    assert us.sql("SELECT depth FROM readings") == []


@pytest.mark.parametrize("engine_name", ["mariadb", "mysql"])
def test_time_zones_on_mysql(readings, engine_name):
    """A TIMESTAMP needs a session in UTC on each side, and a DATETIME does not."""
    converted, plain = readings(engine_name, taken="TIMESTAMP NULL"), readings(engine_name)
    for site in (converted, plain):
        run_in_session(site, "SET time_zone = '-05:00'")
    plain.save("Reading", depth=1, taken=NOON)
    for receiver, sender in [(converted, plain), (plain, converted)]:
        with pytest.raises(ReplicationError, match=r"readings\.taken is a TIMESTAMP.* time zone -05:00"):
            receiver.pull_tables(["Reading"], sender.fetch, "other")
    run_in_session(converted, "SET time_zone = '+00:00'")
    converted.pull_tables(["Reading"], plain.fetch, "other")
    assert converted.sql("SELECT unix_timestamp(taken) FROM readings") == [(NOON.timestamp(),)]


@pytest.mark.parametrize("orm", ["django"])
def test_server_side_binding(readings):
    """With this option of Django, a parameter has the type of its field, and a position needs 64 bits."""
    eu, us = readings("postgresql"), readings("postgresql")
    for site in (eu, us):
        connections[site.alias].close()
        connections[site.alias].settings_dict["OPTIONS"]["server_side_binding"] = True
    for level in (0.1, 0.2):
        eu.save("Reading", depth=1, level=level, taken=NOON)
        us.pull_tables(["Reading"], eu.fetch, "eu")
    assert us.sql("SELECT level, extract(epoch FROM taken) FROM readings") == [(0.2, NOON.timestamp())]


@pytest.fixture
def secured(open_site, orm):
    """A site with two notes and row-level security, whose session has an ordinary role."""
    site, role = open_site(orm, "postgresql"), f"role_{uuid4().hex}"
    site.insert_notes({"a": "own", "b": "other"})
    site.sql(f"CREATE ROLE {role}; GRANT ALL ON notes, notes_sync TO {role}")

    def with_policies(*policies, tables=("notes",)):
        for table in tables:
            site.sql(f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")
        for number, policy in enumerate(policies):
            site.sql(f"CREATE POLICY policy_{number} ON notes {policy.format(role=role)}")
        run_in_session(site, f"SET ROLE {role}")
        return site

    return with_policies


@pytest.mark.parametrize(
    "policies",
    [
        [],
        ["USING (id = 'a')"],
        ["TO postgres USING (true)"],
        ["FOR SELECT USING (true)"],
        ["USING (true)", "AS RESTRICTIVE USING (id = 'a')"],
    ],
    ids=str,
)
def test_policies_that_can_hide_rows(secured, policies):
    """A role that cannot lock a row cannot number it either."""
    with pytest.raises(ReplicationError, match="row-level security can hide rows of notes"):
        secured(*policies).changes()


@pytest.mark.parametrize(
    "policies",
    [
        ["USING (id = 'a')", "TO {role} USING (true)"],
        ["FOR SELECT USING (true)", "FOR UPDATE USING (true)", "AS RESTRICTIVE FOR DELETE USING (false)"],
        ["USING (true)", "AS RESTRICTIVE TO postgres USING (false)", "AS RESTRICTIVE USING (true)"],
    ],
    ids=str,
)
def test_policies_that_show_all_rows(secured, policies):
    """They need no option."""
    assert [row["id"] for row in secured(*policies).changes()["rows"]] == ["a", "b"]


def test_a_feed_that_is_filtered_on_purpose(secured):
    """It contains the rows that the role can see."""
    site = secured("USING (id = 'a')")
    assert [row["id"] for row in site.changes(allow_row_security=True)["rows"]] == ["a"]
    with pytest.raises(TypeError, match="allow_row_security must be True or False"):
        site.changes(allow_row_security="no")


def test_hidden_positions(secured):
    """The option does not cover the table of cursors."""
    site = secured("USING (true)", tables=["notes", "notes_sync"])
    with pytest.raises(ReplicationError, match="can hide the positions in notes_sync"):
        site.changes(allow_row_security=True)
