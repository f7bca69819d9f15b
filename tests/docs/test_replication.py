"""The examples of ``docs/guide/replication.md`` that are not complete programs."""

# pytest: slow

from __future__ import annotations

import socket
import sys
from pathlib import Path

import httpx
import pytest

from tests.docs.pages import source
from tests.interpreters import Python, environment, run_python

SERVICE = """
import os, sys, fastapi, httpx

engine, app = create_engine(os.environ["DATABASE_URL"]), fastapi.FastAPI()
Base.metadata.create_all(engine)
{fragment}
@app.post("/notes")
def add_note(text: str):
    with Session(engine) as session, session.begin():
        session.add(Note(text=text))

if __name__ == "__main__":
    pull_from(*sys.argv[1:])
    print(*Session(engine).scalars(select(Note.text)))
"""

USE_OF_FRAGMENTS = """
import json
from flocktime.integrations.replication.sqlalchemy import apply

eu, us = Session(create_engine("sqlite://")), Session(create_engine("sqlite://"))
for session in (eu, us):
    Base.metadata.create_all(session.bind)
    SQLModel.metadata.create_all(session.bind)
intro, outro, bonus = Track(title="Intro"), Track(title="Outro"), Track(title="Bonus")
eu.add_all([playlist := Playlist(id=1, tracks=[intro, outro, bonus]), User(email="ann@example.com")])
eu.commit()
playlist.tracks.remove(outro)
eu.delete(bonus)
eu.commit()
pull(us, [Playlist, PlaylistTrack, Track, User], lambda model, since: changes(eu, model, since), source="eu")
assert [track.title for track in us.get_one(Playlist, 1).tracks] == ["Intro"]
assert us.get_one(User, 1).model_dump() == {"email": "ann@example.com", "id": 1}

messages, key = [], uuid4()
for text in "abc":
    eu.merge(Note(id=key, text=text))
    eu.commit()
    messages += messages_of(changes(eu, Note))
for at in (2, 0, 2, 1):
    consume(us, messages[at])
assert us.get_one(Note, key).text == "c"

since = 0
from flocktime import instrument
for event in reversed([Event(at=instrument().now(), body={"paid": paid}) for paid in (1, 2)]):
    eu.add(event)
    eu.commit()
    since = publish(eu, since)
"""


def first_model() -> str:
    """The part of the complete program on which the fragments build."""
    return source("guide/replication.md", "class Note").partition("def copy")[0]


def test_the_sqlalchemy_fragments() -> None:
    """Links and SQLModel rows are copied, messages may arrive in any order, and an event that commits late is published."""
    fragments = [
        source("guide/replication.md", text) for text in ("class Track", "class User", "def consume", "class Event")
    ]
    command = ["-c", "".join([first_model(), *fragments, USE_OF_FRAGMENTS])]
    assert run_python(*command).stdout == "{'paid': 2}\n{'paid': 1}\n"


@pytest.mark.skipif(sys.platform == "win32", reason="uvicorn cannot inherit a socket on Windows")
def test_replication_over_http(tmp_path: Path) -> None:
    """A note that is posted to the sender arrives in the receiver's database. A second pull changes nothing."""
    service = SERVICE.format(fragment=source("guide/replication.md", "def get_changes"))
    (tmp_path / "notes.py").write_text(first_model() + service, encoding="utf-8")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        serve = ["-m", "uvicorn", "notes:app", "--fd", str(listener.fileno())]
        sender, receiver = (environment(DATABASE_URL=f"sqlite:///{name}.db", no_proxy="*") for name in ("eu", "us"))
        with Python(*serve, cwd=tmp_path, env=sender, pass_fds=[listener.fileno()]) as server:
            try:
                httpx.post(f"{url}/notes?text=hello", timeout=60, trust_env=False).raise_for_status()
                for _ in range(2):
                    assert run_python("notes.py", "eu", url, cwd=tmp_path, env=receiver).stdout == "hello\n"
            finally:
                server.kill()


JSON_COLUMN = r"""
import fastapi, httpx
from fastapi.testclient import TestClient
from sqlalchemy import update

app = fastapi.FastAPI()
{fragment}
def fetch(model, since):
    return TestClient(app).get("/changes", params=dict(model=model.__name__, since=since)).json()

engine, us = create_engine("sqlite:///eu.db"), Session(create_engine("sqlite://"))
eu = Session(engine)
for session in (eu, us):
    Base.metadata.create_all(session.bind)
whole, cut = dict(_sale_price=3), "\ud83d"
eu.add(Note(text=whole))
eu.commit()

def fetch_without_keys(model, since):
    return fastapi.encoders.jsonable_encoder(changes(eu, model, since))

pull(us, [Note], fetch_without_keys, source="eu")
assert us.scalars(select(Note.text)).all() == [dict()]
us.commit()
eu.execute(update(Note).values(text=Note.text))
eu.add(Note(text=cut))
eu.commit()
pull(us, [Note], fetch, source="eu")
assert sorted(us.scalars(select(Note.text)), key=repr) == [cut, whole]
"""


def test_the_endpoint_keeps_json_unchanged(tmp_path: Path) -> None:
    """It sends half an emoji and keys that FastAPI's encoder drops. Assigning a column again restores such keys."""
    model = "from sqlalchemy import JSON\n" + first_model().replace("String(100)", "JSON")
    program = model + JSON_COLUMN.format(fragment=source("guide/replication.md", "def get_changes"))
    run_python("-c", program, cwd=tmp_path)


DJANGO_PROJECT = """
import django, httpx
from django.conf import settings
from django.core.management import call_command
from django.test import RequestFactory

databases = {name: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"} for name in ("default", "eu")}
settings.configure(DATABASES=databases, INSTALLED_APPS=["shop"], DEFAULT_AUTO_FIELD="django.db.models.AutoField")
django.setup()
from shop import models as shop

call_command("check", fail_level="WARNING")
for name in databases:
    call_command("migrate", run_syncdb=True, database=name)

def get(url, params):
    body = shop.serve_changes(RequestFactory().get(url, params)).content
    return httpx.Response(200, content=body, request=httpx.Request("GET", url))

httpx.get = get
for name in ("Ann", "Bob"):
    shop.Author.objects.using("eu").create(name=name).book_set.create()
shop.Author.objects.using("eu").get(name="Bob").delete()
shop.pull_from("eu", "/changes")
assert [book.author.name for book in shop.Book.objects.all()] == ["Ann"]
assert shop.Book.all_objects.count() == 2
"""


def test_the_django_example(tmp_path: Path) -> None:
    """The models pass the system check, and a pull through the view copies related rows and a cascaded deletion."""
    views = source("guide/replication.md", "def serve_changes", ('["since"])', '["since"]), using="eu"'))
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop" / "models.py").write_text(
        source("guide/replication.md", "class Author") + views, encoding="utf-8"
    )
    command = ["-c", f"import sys; sys.path.append('.')\n{DJANGO_PROJECT}"]
    run_python(*command, cwd=tmp_path)
