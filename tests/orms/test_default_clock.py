"""Columns and replicated models without a clock use the clock that receives the requests."""

from __future__ import annotations

import asyncio
import gc
from datetime import timedelta
from types import SimpleNamespace

import pytest
import sqlalchemy as sa
from django.db import models
from django.db.migrations.state import ModelState
from django.http import HttpResponse
from django.test import RequestFactory, override_settings
from sqlalchemy.orm import DeclarativeBase, Mapped, MappedAsDataclass, mapped_column
from sqlmodel import Field, SQLModel

from flocktime import Clock, Timestamp
from flocktime.integrations import asgi, django, wsgi
from flocktime.integrations.headers import extract
from flocktime.integrations.replication import django as django_replication
from flocktime.integrations.replication.sqlalchemy import Replicated
from flocktime.integrations.sqlalchemy import NowAfter, TimestampType
from flocktime.testing import ManualSource, SkewedSource
from tests.instrument.programs import run

#: The caller's clock is so far ahead, and the servers accept that. A row from any other clock sorts before the request.
LEAD = timedelta(hours=1)


def new_clock(**options):
    return Clock(max_drift=2 * LEAD, **options)


def wsgi_server(clock, handle):
    app = wsgi.FlocktimeMiddleware(lambda _environ, _start: handle() or [], clock)
    return lambda sent: app({"HTTP_FLOCKTIME": sent.to_hex(), "REMOTE_ADDR": "127.0.0.1"}, None)


def asgi_server(clock, handle, state=None):
    async def inner(_scope, _receive, _send):
        handle()

    app = asgi.FlocktimeMiddleware(inner, clock)

    def request(sent):
        headers = [(b"flocktime", sent.to_hex().encode())]
        asyncio.run(app({"type": "http", "headers": headers, "client": ("127.0.0.1", 1), "state": state}, None, None))

    return request


def lifespan_server(clock, handle):
    return asgi_server(None, handle, {"flock": clock})


def django_server(clock, handle):
    with override_settings(FLOCKTIME_CLOCK=clock):
        app = django.FlocktimeMiddleware(lambda _request: handle() or HttpResponse())
    return lambda sent: app(RequestFactory().get("/", headers={"flocktime": sent.to_hex()}))


def own_server(clock, handle):
    def request(sent):
        extract(clock, {"flocktime": sent.to_hex()})
        handle()

    return request


def check_order(write, server=wsgi_server, clock=None):
    """Let a caller that is ahead send a request, and return the timestamps that ``write`` has stored."""
    stored = []
    sent = Clock().now() + LEAD
    server(clock or new_clock(), lambda: stored.extend(write()))(sent)
    assert stored
    assert min(stored) > sent
    return stored


def write_column():
    return [NowAfter()._now()]


def test_sqlalchemy_rows_sort_after_their_request(base, new_session, engine_name) -> None:
    """This holds for each kind of insert and update. Each inserted row gets its own key, which the ORM knows."""

    class Stamped:
        changed = mapped_column(TimestampType, default=NowAfter(), onupdate=NowAfter())

    class Order(Stamped, Replicated, base):
        __tablename__ = "orders"
        at = mapped_column(TimestampType, primary_key=True, default=NowAfter())
        paid = mapped_column(sa.Integer)

    session = new_session(base, engine_name)
    old = Order(paid=0)
    session.add(old)
    session.commit()

    def write():
        old.paid = 1
        added = [Order(paid=2), Order(paid=3)]
        session.add_all(added)
        session.execute(sa.insert(Order), [{"paid": 4}, {"paid": 5}])
        session.execute(sa.insert(Order).values([{"paid": 6}, {"paid": 7}]))
        session.commit()
        orders = session.scalars(sa.select(Order).order_by(Order.at)).all()
        assert [order.paid for order in orders] == [1, 2, 3, 4, 5, 6, 7]
        assert orders[1:3] == added
        keys = [order.at for order in orders[1:]]
        return keys + [order.changed for order in orders] + [order.sync_version for order in orders]

    check_order(write)


def test_sqlmodel_rows_sort_after_their_request(new_session) -> None:
    """SQLModel passes ``None`` for a field without a value, and the column's default still applies."""

    class Base(SQLModel, registry=sa.orm.registry()):
        pass

    class Visit(Base, table=True):
        at: Timestamp | None = Field(None, sa_column=sa.Column(TimestampType, primary_key=True, default=NowAfter()))

    session = new_session(Base)

    def write():
        session.add(visit := Visit())
        session.commit()
        return [visit.at]

    check_order(write)


def test_a_dataclass_needs_insert_default(new_session) -> None:
    """A dataclass uses ``default`` as the attribute's value. The error names ``insert_default``, which works."""

    class Base(MappedAsDataclass, DeclarativeBase):
        pass

    class Wrong(Base):
        __tablename__ = "wrong"
        id: Mapped[int] = mapped_column(primary_key=True)
        at: Mapped[Timestamp] = mapped_column(TimestampType, default=NowAfter())

    class Right(Base):
        __tablename__ = "visits"
        at: Mapped[Timestamp] = mapped_column(TimestampType, primary_key=True, init=False, insert_default=NowAfter())

    session = new_session(Base)
    session.add(Wrong(id=1))
    with pytest.raises(sa.exc.CompileError, match="insert_default"):
        session.commit()
    session.rollback()

    def write():
        session.add(row := Right())
        session.commit()
        return [row.at]

    check_order(write)


@pytest.fixture
def payment(apps):
    class Payment(django_replication.ReplicatedModel):
        at = django.TimestampField(auto_now_add=True, primary_key=True)
        created = django.TimestampField(auto_now_add=True)
        changed = django.TimestampField(auto_now=True)
        amount = models.IntegerField(default=0)

        class Meta:
            app_label = "orms"

    return Payment


def test_django_rows_sort_after_their_request(payment, new_alias, engine_name) -> None:
    """This holds for each kind of insert and update. ``auto_now_add`` fields keep their values in an update."""
    payments = payment.objects.using(new_alias(payment, engine_name=engine_name))
    saved, updated = payments.create(), payments.create()
    created = saved.created
    expression = django.NowAfter(field="changed")

    def write():
        saved.save()
        payments.filter(pk=updated.pk).update(changed=expression)
        added = [payments.create(), *payments.bulk_create([payment(), payment()])]
        rows = list(payments.order_by("at"))
        assert rows == [saved, updated, *added]
        assert rows[0].created == created
        inserted = [row.at for row in added] + [row.created for row in added]
        return inserted + [row.changed for row in rows] + [row.sync_version for row in rows]

    check_order(write)


def test_a_replica_keeps_automatic_values(payment, new_alias) -> None:
    """A received row is not stamped again."""
    sender, receiver = new_alias(payment), new_alias(payment)
    payment.objects.using(sender).create()
    django_replication.apply(payment, django_replication.changes(payment, using=sender), using=receiver)
    sent, received = (
        payment.objects.using(each).values("at", "created", "changed").get() for each in (sender, receiver)
    )
    assert received == sent


def test_migrations_keep_the_options_but_no_clock(payment) -> None:
    """The models of a data migration therefore fill the fields too."""
    fields = ModelState.from_model(payment).fields
    assert fields["created"].deconstruct()[3] == {"auto_now_add": True}
    assert fields["changed"].deconstruct()[3] == {"auto_now": True}
    assert django.TimestampField(auto_now=Clock(), auto_now_add=Clock()).deconstruct()[3] == {}


@pytest.mark.parametrize("server", [wsgi_server, asgi_server, lifespan_server, django_server, own_server])
@pytest.mark.parametrize("source", [None, SkewedSource(-60)], ids=["real", "skewed"])
def test_each_server_supplies_its_clock(server, source) -> None:
    """A column finds the clock however the server got it."""
    clock = new_clock(source=source)
    [stored] = check_order(write_column, server, clock)
    assert stored.node == clock.node


def test_rows_follow_each_of_several_servers() -> None:
    """The server that was set up first is not forgotten."""
    stored = []
    servers = [wsgi_server(new_clock(), lambda: stored.extend(write_column())) for _ in range(2)]
    for number, server in enumerate(servers * 2, 1):
        sent = Clock().now() + number * LEAD / 4
        server(sent)
        assert stored[-1] > sent


def test_test_clocks_stay_in_their_role() -> None:
    """Neither an earlier test's clock nor the clock of a test's client replaces the server's clock."""
    earlier, client = Clock(source=SkewedSource(86_400)), Clock(source=SkewedSource(86_400))
    wsgi_server(earlier, list)
    earlier.now()
    for clock in new_clock(), new_clock(source=ManualSource()):
        wsgi_server(clock, list)
        extract(client, {})
        assert write_column()[0].node == clock.node


def test_an_explicit_clock_is_respected() -> None:
    """A server's clock does not replace it."""
    own, server_clock, row = Clock(), Clock(), SimpleNamespace()
    wsgi_server(server_clock, list)
    field = django.TimestampField(auto_now_add=own)
    field.set_attributes_from_name("at")
    assert field.pre_save(row, add=True).node == NowAfter(own)._now().node == own.node


def test_a_script_keeps_one_clock() -> None:
    """With a new clock for each write, two rows of one microsecond would sort at random."""
    [first] = write_column()
    gc.collect()
    assert write_column()[0].node == first.node


PROGRAM = """
import os, sqlalchemy as sa
from datetime import timedelta
from flocktime import Clock, instrument
from flocktime.integrations.sqlalchemy import NowAfter, TimestampType
from flocktime.testing import ManualSource

table = sa.Table("rows", sa.MetaData(), sa.Column("at", TimestampType, primary_key=True, default=NowAfter()))
connection = sa.create_engine("sqlite://").connect()
table.create(connection)

def write():
    return connection.execute(table.insert()).inserted_primary_key.at

write()
for clock in Clock(source=ManualSource()), Clock(max_drift=timedelta(hours=2)):
    instrument(clock)
    assert write() == clock.last
request = clock.update(Clock().now() + timedelta(hours=1))
if hasattr(os, "fork"):
    if os.fork() == 0:
        os._exit(0 if request < write() == clock.last else 1)
    assert os.wait()[1] == 0
assert write() > request
"""


def test_instrument_can_follow_the_models_and_their_first_write() -> None:
    """It neither raises nor warns, and a forked worker uses its clock too."""
    assert run(PROGRAM) == ""


def test_a_management_command_uses_the_configured_clock() -> None:
    """Without a middleware, a row is still in the epoch of Django's ``FLOCKTIME_CLOCK``."""
    with override_settings(FLOCKTIME_CLOCK=Clock(epoch=3)):
        field = django.TimestampField(auto_now_add=True)
        assert field.get_pk_value_on_save(None).epoch == 3
