"""A Django project with timestamps in a model: migrations, queries, fixtures, forms and the admin, on a real database.

``test_databases.py`` runs it as a program, because a process has one configuration of Django. Its argument is that of the
database, as JSON. The working directory receives the migrations.
"""

from __future__ import annotations

import json
import pickle
import re
import sys
from io import StringIO
from pathlib import Path
from random import Random
from typing import Any

import django
import pytest
from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.management import call_command
from django.urls import path

from flocktime import Clock, InvalidTimestamp, Timestamp
from tests.databases import samples
from tests.docs.pages import blocks
from tests.repository import ROOT

if (database := json.loads(sys.argv[1]))["ENGINE"].endswith("mysql"):
    import pymysql

    pymysql.install_as_MySQLdb()

sys.path.append(".")
Path("shop_migrations").mkdir()
Path("shop_migrations/__init__.py").touch()
settings.configure(
    ALLOWED_HOSTS=["testserver"],
    DATABASES={"default": database},
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
    INSTALLED_APPS=["django.contrib.admin", "django.contrib.auth", "django.contrib.contenttypes",
                    "django.contrib.messages", "django.contrib.sessions", "tests"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware",
                "django.contrib.messages.middleware.MessageMiddleware"],
    MIGRATION_MODULES={"tests": "shop_migrations"},
    ROOT_URLCONF=__name__,
    SECRET_KEY="for tests",
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True,
                "OPTIONS": {"context_processors": ["django.template.context_processors.request",
                                                   "django.contrib.auth.context_processors.auth",
                                                   "django.contrib.messages.context_processors.messages"]}}],
)  # fmt: skip
django.setup()
django.apps.apps.get_app_config("tests").models_module = sys.modules[__name__]

from django.contrib import admin  # noqa: E402  # these need the configuration
from django.contrib.admin.models import LogEntry  # noqa: E402
from django.contrib.auth.models import User  # noqa: E402
from django.contrib.contenttypes.fields import GenericForeignKey  # noqa: E402
from django.db import connection, models  # noqa: E402
from django.test import Client  # noqa: E402

from flocktime.integrations.django import TimestampField  # noqa: E402

clock = Clock()


def now() -> Timestamp:
    """The default of a field. Migrations can name a function."""
    return clock.now()


class Event(models.Model):
    at = TimestampField(primary_key=True, default=clock.now)
    paid = TimestampField(null=True, blank=True, editable=True, db_index=True)
    since = TimestampField(default=Timestamp(5, node=6))

    class Meta:
        app_label = "tests"
        ordering = ("at",)


class Refund(models.Model):
    event = models.ForeignKey(Event, on_delete=models.CASCADE)
    at = TimestampField(default=now)

    class Meta:
        app_label = "tests"


class Label(models.Model):
    content_type = models.ForeignKey("contenttypes.ContentType", on_delete=models.CASCADE)
    object_id = models.CharField(max_length=51)
    event = GenericForeignKey()

    class Meta:
        app_label = "tests"


# The example of the documentation, as a module of this application.
PAGE = ROOT / "docs" / "guide/storing.md"
(example,) = [block for block in blocks(PAGE, PAGE.read_text(encoding="utf-8")) if "TimestampField(" in block.code]
exec(example.code, documented := {"__name__": "tests.documented"})
Payment: Any = documented["Payment"]

admin.site.register(Event, list_display=("at", "paid"), readonly_fields=("at",))
urlpatterns = [path("admin/", admin.site.urls)]


def migrations() -> None:
    """The migration has the field and its defaults, but no clock. Afterwards the models have no changes."""
    call_command("makemigrations", "tests", verbosity=0)
    (written,) = Path("shop_migrations").glob("0001*.py")
    text = written.read_text()
    assert "flocktime.integrations.django.TimestampField(" in text, text
    assert "default=Timestamp(physical_us=5" in text, text
    assert text.count("default=") == 2, text
    assert f"default={__name__}.now" in text, text
    call_command("makemigrations", "tests", check=True, verbosity=0)
    call_command("migrate", verbosity=0)


def queries() -> None:
    """The database sorts and compares timestamps in their order."""
    stamps = samples(Random(20260101), 2_000)
    ordered = sorted(stamps)
    Event.objects.bulk_create(Event(at=at, paid=at if at < ordered[1_000] else None) for at in stamps)
    assert list(Event.objects.values_list("at", flat=True)) == ordered
    assert list(Event.objects.values_list("at", flat=True).order_by("-at")) == ordered[::-1]
    between = Event.objects.filter(paid__gte=ordered[500], paid__lt=ordered[600].to_hex())
    assert [event.paid for event in between] == ordered[500:600]
    assert Event.objects.filter(paid=None).count() == len(stamps) - 1_000
    assert Event.objects.filter(at__in=stamps[:9]).count() == 9
    assert Event.objects.get(at=str(ordered[3])).since == Timestamp(5, node=6)
    assert Event.objects.latest("at").at == Timestamp.MAX
    Event.objects.all().delete()


class NotEqual(models.Lookup):
    """The lookup of Django's manual, which does not call ``get_db_prep_value``."""

    lookup_name = "ne"

    def as_sql(self, compiler: Any, connection: Any) -> tuple[str, list[Any]]:
        left, left_values = self.process_lhs(compiler, connection)
        right, right_values = self.process_rhs(compiler, connection)
        return f"{left} <> {right}", [*left_values, *right_values]


def lookups() -> None:
    """Timestamps may stand beside expressions, and in lookups of the program. Such queries can be pickled."""
    models.Field.register_lookup(NotEqual)
    first, second, third = clock.now(), clock.now(), clock.now()
    for at, paid in ((first, third), (second, third), (third, first)):
        Refund.objects.create(event=Event.objects.create(at=at, paid=paid))
    paid = models.F("paid")
    for name, value, expected in (
        ("at__range", (second, paid), [second]),
        ("at__range", (paid, str(third)), [third]),
        ("at__in", [second, paid], [second]),
        ("at__in", [models.Value(first), second.to_hex(), paid], [first, second]),
        ("at__ne", second, [first, third]),
    ):
        query = Event.objects.filter(**{name: value})
        assert [event.at for event in query] == expected, name
        assert [event.at for event in pickle.loads(pickle.dumps(query)).all()] == expected, name
        assert Event.objects.exclude(**{name: value}).count() == 3 - len(expected), name
    assert Refund.objects.get(event__at__range=(second, models.F("event__paid"))).event_id == second
    assert Event._meta.pk.get_prep_value(str(first)) == first
    Event.objects.all().delete()


def foreign_keys() -> None:
    """Other models can refer to a timestamp. Queries follow the reference, and deletions too."""
    event, other = Event.objects.create(), Event.objects.create()
    refund = Refund.objects.create(event=event)
    assert list(Refund.objects.filter(event__in=[event, other])) == list(event.refund_set.all()) == [refund]
    assert [len(each.refund_set.all()) for each in Event.objects.prefetch_related("refund_set")] == [1, 0]
    Label.objects.create(event=event)
    assert Label.objects.get().event == Label.objects.prefetch_related("event").get().event == event
    Label.objects.all().delete()
    Event.objects.all().delete()
    assert not Refund.objects.exists()


def documentation() -> None:
    """The model of the example works."""
    first, second = Payment.objects.create(), Payment.objects.create(refunded=clock.now())
    assert list(Payment.objects.filter(at__gt=first.at).order_by("at")) == [second]


def wrong_values() -> None:
    """They raise ``ValidationError``, and those in the database ``InvalidTimestamp``."""
    for wrong in (5, b"", b"short", "", "yesterday", "A" * 32):
        with pytest.raises(ValidationError):
            Event.objects.filter(at__gt=wrong)
        with pytest.raises(ValidationError):
            Event(at=wrong).save()
    short: Any = models.Func(
        models.Value(b"short"), models.Value(b""), function="NULLIF", output_field=TimestampField()
    )
    Event.objects.create()
    with pytest.raises(InvalidTimestamp):
        Event.objects.values_list(short).get()


def fixtures() -> None:
    """``dumpdata`` and ``loaddata`` keep timestamps, and missing ones."""
    Event.objects.create(paid=clock.now())
    before = list(Event.objects.values())
    call_command("dumpdata", "tests", output="events.json", stdout=StringIO())
    Event.objects.all().delete()
    call_command("loaddata", "events.json", verbosity=0)
    assert list(Event.objects.values()) == before
    assert len(before) == 2


def the_admin() -> None:
    """It lists timestamps, and changes those that are editable. A malformed text is an error of the form."""
    event, paid = Event.objects.latest("at"), clock.now()
    client = Client()
    client.force_login(User.objects.create_superuser("admin"))
    assert str(event.at) in client.get("/admin/tests/event/").text
    page = f"/admin/tests/event/{admin.utils.quote(event.pk)}/change/"
    assert f'value="{event.paid}"' in client.get(page).text
    same = (str(paid), 302, paid)
    for text, status, expected in (same, same, ("yesterday", 200, paid), ("", 302, None)):
        response = client.post(page, {"paid": text})
        assert response.status_code == status, response.text
        event.refresh_from_db()
        assert event.paid == expected
    messages = [entry.get_change_message() for entry in LogEntry.objects.order_by("pk")]
    assert messages == ["Changed Paid.", "No fields changed.", "Changed Paid."]
    assert client.post("/admin/tests/event/add/", {}).status_code == 302
    assert Event.objects.latest("at").at > paid


def links_of_the_admin() -> None:
    """Its pages find each record, also if a part of the text looks like a character that the admin escapes."""
    client = Client()
    client.force_login(User.objects.get(username="admin"))
    escapes = [text[1:] for text in admin.utils.QUOTE_MAP.values() if text[1:].isdigit()]
    assert {"22", "40"} < set(escapes)
    keys = [Timestamp(5, node=int(f"{code}c0ffee1234", 16)) for code in escapes]
    keys += [Timestamp(5, int(code) * 100 % 4096, node=int(code * 6, 16), epoch=int(code)) for code in escapes]
    Event.objects.all().delete()
    for at in keys:
        event = Event.objects.create(at=at)
        (link,) = re.findall(r'href="(/admin/tests/event/[^"]+)/change/"', client.get("/admin/tests/event/").text)
        assert client.post(f"{link}/change/", {"paid": str(at)}).status_code == 302, link
        event.refresh_from_db()
        assert event.paid == at
        assert "Changed Paid." in client.get(f"{link}/history/").text, link
        (entry,) = LogEntry.objects.filter(object_id=str(at))
        assert "Perhaps it was deleted" not in client.get(entry.get_admin_url(), follow=True).text
        assert client.post(f"{link}/delete/", {"post": "yes"}).status_code == 302, link
        assert not Event.objects.exists()
    entry = LogEntry.objects.latest("pk")
    entry.object_id = "anna@example.com"
    entry.save()
    assert LogEntry.objects.get(object_id="anna@example.com") == entry, "keys of other models are compared as they are"


OF_MODELS = (migrations, queries, lookups, foreign_keys, documentation, wrong_values, fixtures)
for check in (*OF_MODELS, the_admin, links_of_the_admin):
    check()
connection.close()
