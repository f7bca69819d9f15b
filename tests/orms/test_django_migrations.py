"""An existing Django project becomes replicated through generated migrations."""

from __future__ import annotations

import json

import pytest

from tests.docs.pages import source
from tests.interpreters import run_python
from tests.orms import django_project

MODELS = """
from django.contrib.auth.models import AbstractUser
from django.db import models
from flocktime import Clock
from flocktime.integrations.replication.django import ReplicatedModel
class Base({base}):
    sync_clock, sync_hide_deleted, sync_disjoint_keys, sync_by_column = Clock(), True, True, {by_column}
    class Meta:
        abstract = True
class User(AbstractUser, Base):
    groups = user_permissions = None
class Genre(Base):
    pass
class Book(Base):
    genres = models.ManyToManyField(Genre, {through})
"""
MIGRATE = """
import json, sys, django
from django.conf import settings
from django.core.management import call_command
sys.path.append(".")
apps = ["django.contrib.auth", "django.contrib.contenttypes", "shop"]
settings.configure(DATABASES={"default": json.loads(sys.argv[1])}, INSTALLED_APPS=apps, AUTH_USER_MODEL="shop.User")
django.setup()
from shop.models import *
call_command("makemigrations", "shop", interactive=False)
exec(sys.argv[2])
"""
OLD_ROWS = """
call_command("migrate")
Book.objects.create().genres.add(Genre.objects.create(), Genre.objects.create())
User.objects.create_user("ann", password="secret")
"""
CHECK = """
from django.contrib.auth import authenticate
from flocktime.integrations.replication.django import changes
call_command("migrate")
call_command("makemigrations", check=True)
call_command("check")
book = Book.objects.get()
book.genres.remove(1)
assert [(row["genre_id"], row["deleted"]) for row in changes(BookGenre)["rows"]] == [(1, True), (2, False)]
book.genres.add(1)
assert book.genres.count() == 2
assert list(BookGenre.all_objects.order_by("id").values_list("genre", "deleted")) == [(None, True), (2, False), (1, False)]
authenticate(username="ann", password="secret").delete()
assert authenticate(username="ann", password="secret") is None
assert User.all_objects.get().sync_version_deleted is not None
User.objects.create_user("ann")
"""


@pytest.mark.parametrize("engine_name", ["sqlite", "postgresql"])
def test_links_and_users_survive(new_database, engine_name, tmp_path):
    """The guide's steps keep the links, ``sync_by_column`` can be added later, and a deleted user cannot log in."""
    database = json.dumps(django_project.settings_of(new_database(engine_name)))
    (app := tmp_path / "shop").mkdir()

    def migrate(base, link="", then="", *, by_column=False):
        through = "through='BookGenre'" if link else ""
        (app / "models.py").write_text(MODELS.format(base=base, by_column=by_column, through=through) + link)
        run_python("-c", MIGRATE, database, then, cwd=tmp_path)

    link = source("guide/replication.md", "class BookGenre(models.Model)")
    migrate("models.Model", then=OLD_ROWS)
    migrate("models.Model", link)
    (second,) = app.glob("migrations/0002*.py")
    second.write_text(f"{second.read_text()}    {source('guide/replication.md', 'state_operations').strip()}\n")
    link = source("guide/replication.md", "class BookGenre(Synced)").replace("Synced", "Base")
    migrate("ReplicatedModel", link)
    migrate("ReplicatedModel", link, CHECK, by_column=True)
