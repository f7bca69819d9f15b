"""Configures Django when it is imported. Databases are added while the tests run."""

from __future__ import annotations

from types import SimpleNamespace
from uuid import uuid4

import django
import pymysql
from django.conf import settings
from django.db import connections
from django.db.models.signals import class_prepared
from django.test import override_settings

pymysql.install_as_MySQLdb()
settings.configure(
    ALLOWED_HOSTS=["testserver"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django_filters", "tests.orms"],
    REST_FRAMEWORK={"DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema"},
    SECRET_KEY="for tests",
)
django.setup()

#: Signals identify a model by its address. A new model at the address of a collected model would get that model's receivers.
_kept_models = []
class_prepared.connect(lambda sender, **_: _kept_models.append(sender), weak=False)


def settings_of(url) -> dict:
    """The entry of ``DATABASES`` for a URL of SQLAlchemy."""
    backend = {"sqlite": "sqlite3", "mariadb": "mysql"}.get(url.get_backend_name(), url.get_backend_name())
    host = url.query.get("host") or url.query.get("unix_socket") or ""
    entry = {"ENGINE": f"django.db.backends.{backend}", "NAME": url.database, "USER": url.username or "", "HOST": host}
    if "timeout" in url.query:
        entry["OPTIONS"] = {"timeout": float(url.query["timeout"])}
    if "ssl_disabled" in url.query:
        entry["OPTIONS"] = {"ssl_disabled": True}
    return entry


def add_database(url, **options) -> str:
    """Returns its alias."""
    alias = uuid4().hex
    connections.settings[alias] = connections.configure_settings({"default": settings_of(url) | options})["default"]
    return alias


def remove_database(alias: str) -> None:
    connections[alias].close()
    del connections[alias], connections.settings[alias]


def create_tables(alias: str, *models) -> None:
    """Create the tables of models, and those of their cursors."""
    with connections[alias].schema_editor() as editor:
        for model in models:
            editor.create_model(model)
            if hasattr(model, "_sync_model"):
                editor.create_model(model._sync_model)


def routed(reads, writes):
    """Queries use these databases within the ``with`` block."""
    router = SimpleNamespace(db_for_read=lambda *_, **__: reads, db_for_write=lambda *_, **__: writes)
    return override_settings(DATABASE_ROUTERS=[router])
