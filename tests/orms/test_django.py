"""What only Django has: its ways to write, checks, migrations, middleware, and the packages around it."""

from __future__ import annotations

import asyncio
import copy
import json
import pickle
import unittest
from datetime import timedelta
from functools import partial
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import connections, models, transaction
from django.http import HttpResponse
from django.test import AsyncClient, Client, RequestFactory, TestCase, override_settings
from django.urls import path

from flocktime import Clock, Flock, Timestamp
from flocktime.integrations.django import FlocktimeMiddleware, NowAfter, TimestampField, fill_timestamps
from flocktime.integrations.replication import ReplicationError
from flocktime.testing import SkewedSource
from tests.addresses import silent_peer
from tests.docs.pages import source
from tests.orms import django_project
from tests.orms.django_project import routed
from tests.orms.sites import exchange

# isort: split
from django_filters.rest_framework import DjangoFilterBackend
from drf_spectacular.generators import SchemaGenerator
from rest_framework import generics, serializers

from flocktime.integrations.replication.django import ReplicatedModel, apply, changes, cursor
from tests.interpreters import run_python
from tests.orms.models import Clocked, Note

clock = Clock()


class Order(models.Model):
    paid = models.BooleanField(default=False)
    changed = TimestampField(auto_now=clock)
    due = TimestampField(null=True, editable=True)


def model_with(name="Thing", base=Clocked, **attributes):
    key = models.UUIDField(primary_key=True, default=uuid4)
    return type(name, (base,), {"__module__": __name__, "id": key, **attributes})


def _edited(notes, *fields):
    note = notes.only(*fields).get() if fields else notes.get()
    note.text = "new"
    return note


WRITES = {
    "save": lambda notes: _edited(notes).save(),
    "update_fields": lambda notes: _edited(notes).save(update_fields=["text"]),
    "deferred": lambda notes: _edited(notes, "text").save(),
    "update": lambda notes: notes.update(text="new", sync_version=Timestamp(1)),
    "bulk_update": lambda notes: notes.bulk_update([_edited(notes)], ["text"]),
    "update_or_create": lambda notes: notes.update_or_create(id="key", defaults={"text": "new"}),
    "form": lambda notes: _form(notes.get()).save(),
}


def _form(note):
    """The form that the admin uses."""
    from django.forms import modelform_factory

    form = modelform_factory(Note, exclude=["id"])({"text": "new"}, instance=note)
    assert list(form.fields) == ["text"]
    return form


def test_each_way_to_write_is_replicated(open_site, engine_name) -> None:
    """The write wins against the row of a clock that is an hour ahead. A deletion leaves a tombstone."""
    ahead, site = open_site("django", engine_name, offset_s=3600), open_site("django", engine_name)
    notes = Note.objects.using(site.alias)
    for name, write in WRITES.items():
        ahead.put("key", name)
        exchange(site, ahead)
        site.model("Note")
        write(notes.all())
        exchange(ahead, site)
        assert ahead.notes() == site.notes() == {"key": "new"}, name
    note = notes.get()
    assert note.delete() == (1, {"orms.Note": 1})
    note.id, note.deleted = "copy", False
    notes.bulk_create([note])
    exchange(ahead, site)
    assert (ahead.notes(), notes.count(), Note.all_objects.using(site.alias).count()) == ({"copy": "new"}, 1, 2)


def test_writes_that_are_refused(open_site) -> None:
    """Each raises an error with the remedy, and changes nothing."""
    site = open_site("django", "sqlite")
    site.put("key", "old")
    before, notes = site.versions(), Note.objects.using(site.alias)
    upsert = {"update_conflicts": True, "unique_fields": ["id"], "update_fields": ["text"]}
    for message, write in [
        ("cannot change", lambda: notes.update(id="other")),
        ("cannot change", lambda: notes.update(pk="other")),
        ("update_conflicts", lambda: notes.bulk_create([Note(id="key", text="new")], **upsert)),
        ("a hard delete of orms", lambda: models.QuerySet(Note, using=site.alias).delete()),
    ]:
        with pytest.raises(ReplicationError, match=message):
            write()
    assert site.versions() == before
    assert not hasattr(Note.objects, "delete")


def test_the_system_check(apps) -> None:
    """It names each part of a model whose writes would not be replicated."""
    chosen = partial(model_with, sync_hide_deleted=False)
    plain, good = model_with("Plain", models.Model), chosen("Good")
    assert good.check() == chosen("Proxy", Clocked, parent=models.ForeignKey(good, models.CASCADE)).check() == []
    for message, model in [
        ("sync_clock must be a Clock or a Flock, not str", model_with("A", ReplicatedModel, sync_clock="clock")),
        ("manager other", chosen("B", other=models.Manager())),
        ("on_delete of owner", chosen("C", owner=models.ForeignKey(plain, models.SET_NULL, null=True))),
        ("table of tags", chosen("D", tags=models.ManyToManyField(good))),
        ("several tables", type("E", (good,), {"__module__": __name__})),
    ]:
        (error,) = model.check()
        assert (error.id, message in error.msg) == ("flocktime.E001", True), error


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        (lambda: {"id": models.AutoField(primary_key=True)}, "auto-incremented"),
        (lambda: {"email": models.TextField(unique=True)}, "the unique email"),
        (lambda: {"parent": models.ForeignKey("self", models.CASCADE, null=True)}, "leads back to it"),
    ],
)
def test_tables_that_only_send(apps, new_alias, attributes, message) -> None:
    """``apply`` refuses them."""
    thing = model_with(**attributes())
    alias = new_alias(thing)
    thing.objects.using(alias).create()
    batch = changes(thing, using=alias)
    assert len(batch["rows"]) == 1
    with pytest.raises(ReplicationError, match=message):
        apply(thing, batch, using=alias)


def test_another_base_class_comes_first(apps, new_alias) -> None:
    """Writes through a related manager are replicated then too."""
    first = type("First", (models.Model,), {"__module__": __name__, "Meta": type("Meta", (), {"abstract": True})})
    folder = model_with("Folder")
    fields = {
        "__module__": __name__,
        "folder": models.ForeignKey(folder, models.CASCADE, null=True, related_name="pages"),
    }
    page = type("Page", (first, Clocked), fields)
    alias = new_alias(folder, page)
    row = page.objects.using(alias).create()
    since = changes(page, using=alias)["cursor"]
    folder.objects.using(alias).create().pages.add(row)
    assert len(changes(page, since, using=alias)["rows"]) == 1


class Reversed(models.TextField):
    """Stands for an encrypted field."""

    def get_prep_value(self, value):
        return value[::-1]

    def from_db_value(self, value, expression, connection):
        return value[::-1]


def test_custom_fields_and_arrays(apps, new_alias) -> None:
    """Custom fields travel as they are stored. A proxy uses the table of its model."""
    from django.contrib.postgres.fields import ArrayField

    thing = model_with(
        secret=Reversed(), keys=ArrayField(models.UUIDField()), tree=models.JSONField(), file=models.FileField()
    )
    proxy = type("Proxy", (thing,), {"__module__": __name__, "Meta": type("Meta", (), {"proxy": True})})
    sender, receiver = (new_alias(thing, engine_name="postgresql") for _ in range(2))
    values = {"secret": "abc", "keys": [uuid4()], "tree": models.Value(None, models.JSONField()), "file": "a.txt"}
    proxy.objects.using(sender).create(**values)
    batch = json.loads(json.dumps(changes(proxy, using=sender)))
    assert batch["rows"][0]["secret"] == "cba"
    apply(proxy, batch, using=receiver)
    assert thing.objects.using(receiver).values(*values).get() == {**values, "tree": None}


def test_a_router(open_site) -> None:
    """All three functions use the database for writes, because a replica could be behind."""
    primary, other = open_site("django", "sqlite"), open_site("django", "sqlite")
    other.put("key", "text")
    batch = other.changes()
    with routed(reads="default", writes=primary.alias):
        apply(Note, batch, "other")
        assert (cursor(Note, "other"), changes(Note)["rows"]) == (batch["cursor"], batch["rows"])


def test_within_a_testcase(open_site, engine_name) -> None:
    """Django's ``TestCase`` runs in a transaction, which is rolled back."""
    site = open_site("django", engine_name)

    class Case(TestCase):
        databases = frozenset([site.alias])

        def test(self):
            site.put("key", "text")
            assert len(site.changes()["rows"]) == 1

    result = unittest.TestResult()
    unittest.TestSuite([Case("test")]).run(result)
    assert (result.testsRun, result.errors, result.failures, site.notes()) == (1, [], [], {})


def test_loaddata(open_site, engine_name, tmp_path) -> None:
    """A fixture that replaces a row is a write. A dump in an empty database wins only against the state that it was made of."""
    one, other, restored = (open_site("django", engine_name) for _ in range(3))
    one.insert_notes({"kept": "dumped", "changed": "dumped"})
    dump = tmp_path / "notes.json"
    call_command("dumpdata", "orms.Note", all=True, database=one.alias, output=dump, verbosity=0)
    dump.write_text(dump.read_text().replace("dumped", "edited"))
    one.put("changed", "later")
    call_command("loaddata", dump, database=restored.alias, verbosity=0)
    exchange(one, other, restored)
    assert one.notes() == other.notes() == restored.notes() == {"kept": "edited", "changed": "later"}
    call_command("loaddata", dump, database=other.alias, verbosity=0)
    exchange(one, other, restored)
    assert one.notes() == other.notes() == restored.notes() == {"kept": "edited", "changed": "edited"}


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql", "mysql"])
def test_the_audit_trail(apps, new_alias, engine_name) -> None:
    """In the documented recipe, entries ascend although the account is ahead, and an old copy of it is saved in between."""
    names = {
        "__name__": __name__,
        "models": models,
        "transaction": transaction,
        "TimestampField": TimestampField,
        "clock": clock,
    }
    exec(source("guide/databases.md", "@transaction.atomic"), names)
    account, entry = names["Account"], names["Entry"]
    alias = new_alias(account, entry, engine_name=engine_name)
    with routed(alias, alias):
        old_copy = account.objects.create()
        account.objects.update(changed=clock.now() + timedelta(hours=1))
        for action in "abc":
            names["record"](account.objects.get(), action)
            old_copy.save()
        assert list(entry.objects.order_by("at").values_list("action", flat=True)) == ["a", "b", "c"]


def test_a_field_that_sets_itself(new_alias, engine_name) -> None:
    """Each kind of save raises it, also if the row is ahead, and the object shows the stored value."""
    orders = Order.objects.using(new_alias(Order, engine_name=engine_name))
    order, future = orders.create(), clock.now() + timedelta(days=9000)
    for stored in (order.changed, future):
        orders.update(changed=stored)
        seen = [stored]
        for write in (
            order.save,
            lambda: order.save(update_fields=["paid"]),
            lambda: orders.only("paid").get().save(),
            lambda: orders.update(changed=NowAfter(clock, "changed")),
        ):
            write()
            seen.append(orders.get().changed)
        assert seen == sorted(set(seen))
    assert seen[-1].physical_us == future.physical_us
    order.save()
    clone = copy.deepcopy(order)
    assert pickle.loads(pickle.dumps(order)).changed == order.changed == orders.get().changed
    clone.pk = None
    clone.save()
    assert clone.changed == clock.last
    with pytest.raises(TypeError, match="auto_now must be True, False, a Clock or a Flock, not str"):
        TimestampField(auto_now="yes")
    with pytest.raises(TypeError, match="needs the argument field"):
        NowAfter("changed")


MODEL = """
from django.db import models, transaction
from flocktime import Clock
from flocktime.integrations.django import TimestampField
from flocktime.integrations.replication.django import ReplicatedModel
class Order({base}):
    sync_clock = Clock()
    id = models.CharField(primary_key=True, max_length=9)
    created_at = models.DateTimeField(null=True)
    {field}
"""
MIGRATE = """
import json, sys, django, pymysql
from datetime import UTC, datetime
from django.conf import settings
from django.core.management import call_command
pymysql.install_as_MySQLdb()
sys.path.append(".")
settings.configure(DATABASES={"default": json.loads(sys.argv[1])}, INSTALLED_APPS=["shop"])
django.setup()
from shop.models import Order
call_command("makemigrations", "shop", interactive=False)
call_command("migrate")
exec(sys.argv[2])
"""
OLD_ROWS = """
times = [None, *(datetime(2024, 1, day, tzinfo=UTC) for day in range(28, 0, -1))]
Order.objects.bulk_create(Order(id=f"{key:04}", created_at=times[key % 29]) for key in range(1200))
"""
CHECK = """
from flocktime.integrations.replication.django import changes
call_command("makemigrations", check=True)
call_command("check")
rows = list(Order.objects.order_by("changed"))
assert rows == sorted(rows, key=lambda row: (row.created_at or datetime(1970, 1, 1, tzinfo=UTC), row.id))
assert (len({row.changed for row in rows}), rows[-1].changed.to_datetime()) == (1200, rows[-1].created_at)
assert [row.sync_version for row in rows] == [None] * 1200, "a data migration keeps the versions"
assert len(changes(Order)["rows"]) == 500
with django.db.connection.cursor() as cursor:
    indexes = django.db.connection.introspection.get_constraints(cursor, "shop_order").values()
assert ["sync_position", "id"] in [index["columns"] for index in indexes]
"""


def test_migrations(new_database, engine_name, tmp_path) -> None:
    """Generated migrations add replication and a field to a table with rows, and the documented one fills that field."""
    database = json.dumps(django_project.settings_of(new_database(engine_name)))
    (app := tmp_path / "shop").mkdir()

    def migrate(model, then):
        (app / "models.py").write_text(model)
        run_python("-c", MIGRATE, database, then, cwd=tmp_path)

    migrate(MODEL.format(base="models.Model", field=""), OLD_ROWS)
    model = MODEL.format(base="ReplicatedModel", field="changed = TimestampField(auto_now=True, null=True)")
    migrate(model, "")
    (second,) = app.glob("migrations/0002*.py")
    fill = f"from django.db import migrations\n{source('guide/databases.md', 'RunPython')}"
    fill += f"class Migration(migrations.Migration):\n    dependencies, operations = [('shop', '{second.stem}')], operations\n"
    (app / "migrations/0003_fill.py").write_text(fill)
    migrate(model, CHECK)


def view(request):
    return HttpResponse(f"{request.META['flocktime.received'].outcome} {clock.now()}")


class OrderSerializer(serializers.ModelSerializer):
    class Meta:
        model, fields = Order, "__all__"


class Orders(generics.ListCreateAPIView):
    queryset, serializer_class = Order.objects.all(), OrderSerializer
    filter_backends, filterset_fields = [DjangoFilterBackend], {"changed": ["exact", "gt", "in"], "due": ["isnull"]}


urlpatterns = [path("", view), path("orders", Orders.as_view())]
WITH_MIDDLEWARE = {"ROOT_URLCONF": __name__, "MIDDLEWARE": ["flocktime.integrations.django.FlocktimeMiddleware"]}


@pytest.mark.parametrize("client", [Client, AsyncClient])
def test_the_middleware(client) -> None:
    """Requests of the test clients pass through it. Each response comes after its request, also one of an error."""

    def get(url, header):
        response = client().get(url, headers={"flocktime": header})
        return asyncio.run(response) if client is AsyncClient else response

    sent = Clock(source=SkewedSource(0.4)).now()
    with override_settings(**WITH_MIDDLEWARE, FLOCKTIME_CLOCK=f"{__name__}.clock"):
        response = get("/", sent.to_hex())
        outcome, handled = response.text.split()
        assert outcome == "adopted"
        assert sent < Timestamp.from_str(handled) < Timestamp.from_hex(response["flocktime"])
        assert get("/", "garbage").text.startswith("malformed")
        assert Timestamp.from_hex(get("/missing", "")["flocktime"]) > sent


def test_the_middleware_without_timestamps() -> None:
    """While the flock is not ready, the answer is 503. A missing or wrong setting is named."""
    with (
        Flock("127.0.0.1:0", peers=[silent_peer()], until_ready="raise") as flock,
        override_settings(FLOCKTIME_CLOCK=flock),
    ):
        response = FlocktimeMiddleware(view)(RequestFactory().get("/"))
    assert (response.status_code, response["Retry-After"]) == (503, "1")
    for setting in (None, "nothing.clock", f"{__name__}.view"):
        with (
            override_settings(FLOCKTIME_CLOCK=setting),
            pytest.raises(ImproperlyConfigured, match="FLOCKTIME_CLOCK is"),
        ):
            FlocktimeMiddleware(view)


def test_rest_framework_and_filters(new_alias) -> None:
    """Timestamps are text in requests, responses and filters. Wrong text is an error of the client."""
    alias, client, due = new_alias(Order), Client(), clock.now()
    with override_settings(ROOT_URLCONF=__name__), routed(alias, alias):
        post = lambda due: client.post("/orders", {"due": due, "changed": "ignored"}, "application/json")  # noqa: E731
        first, second, third = (post(each).json() for each in (str(due), due.to_hex(), None))
        assert [first["due"], second["due"], third["due"]] == [str(due), str(due), None]
        assert [post(wrong).status_code for wrong in ("yesterday", 5, "", [])] == [400] * 4
        for query, expected in [
            ({"changed": first["changed"]}, [first]),
            ({"changed__gt": first["changed"]}, [second, third]),
            ({"changed__in": f"{first['changed']},{third['changed']}"}, [first, third]),
            ({"due__isnull": "true"}, [third]),
            ({"changed": ""}, [first, second, third]),
        ]:
            assert client.get("/orders", query).json() == expected
        assert client.get("/orders", {"changed__gt": "yesterday"}).status_code == 400


def test_the_schema_of_openapi(capsys) -> None:
    """drf-spectacular describes timestamps as strings without a format, and does not warn."""
    schema = SchemaGenerator(patterns=urlpatterns[1:]).get_schema(public=True)
    properties = schema["components"]["schemas"]["Order"]["properties"]
    assert properties["changed"] == {"type": "string", "readOnly": True}
    assert properties["due"] == {"type": "string", "nullable": True}
    parameters = {each["name"]: each["schema"] for each in schema["paths"]["/orders"]["get"]["parameters"]}
    assert parameters["changed__gt"] == {"type": "string"}
    assert capsys.readouterr().err == ""


def test_a_backfill_keeps_a_concurrent_write(apps, new_alias, engine_name):
    """A timestamp that is written between the backfill's SELECT and its UPDATE stays."""
    model = model_with(base=models.Model, created=models.DateTimeField(null=True), at=TimestampField(null=True))
    alias = new_alias(model, engine_name=engine_name)
    rows, written = model.objects.using(alias), clock.now()
    busy, idle = rows.create(), rows.create()
    pending = [busy.pk]

    def write_first(execute, sql, *arguments):
        if sql.startswith("UPDATE") and pending:
            rows.filter(pk=pending.pop()).update(at=written)
        return execute(sql, *arguments)

    with connections[alias].execute_wrapper(write_first):
        fill_timestamps(model._meta.label, "at", source="created")(apps, SimpleNamespace(connection=connections[alias]))
    assert rows.get(pk=busy.pk).at == written
    assert rows.get(pk=idle.pk).at < written
