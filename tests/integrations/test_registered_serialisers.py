"""A serialiser that the program has registered for ``Timestamp`` wins over the methods that libraries ask a value for."""

# pytest: slow

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable
from contextlib import closing
from typing import Any

import flask
import jinja2
import kombu.utils.json
import pydantic
import pytest
import structlog
from fastapi.encoders import ENCODERS_BY_TYPE, jsonable_encoder
from flask.json.tag import JSONTag, TaggedJSONSerializer
from pyramid.renderers import JSON

from flocktime import Timestamp

TS = Timestamp(1_795_400_000_123_456, 3, node=0x2A, epoch=1)
TEXT, DIGITS = str(TS), TS.to_hex()


class Answer(pydantic.BaseModel):
    body: Any


class TagTimestamp(JSONTag):
    key = " ts"

    def check(self, value: Any) -> bool:
        return isinstance(value, Timestamp)

    def to_json(self, value: Any) -> Any:
        return value.to_hex()

    def to_python(self, value: Any) -> Any:
        return Timestamp.from_hex(value)


@pytest.mark.parametrize(("marker", "received"), [("timestamp", TS), (None, DIGITS)])
def test_celery(marker: str | None, received: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A task receives what the registered type decodes. Other readers of ``__json__`` still get the text."""
    for table in ("_encoders", "_decoders"):
        monkeypatch.setattr(kombu.utils.json, table, dict(getattr(kombu.utils.json, table)))
    assert kombu.utils.json.loads(kombu.utils.json.dumps([TS])) == [TEXT]
    kombu.utils.json.register_type(Timestamp, marker, Timestamp.to_hex, Timestamp.from_hex)
    assert kombu.utils.json.loads(kombu.utils.json.dumps([TS])) == [received]
    assert json.loads(TS.__json__()) == TEXT


@pytest.mark.parametrize("index", [None, 0])
def test_a_session_of_flask(index: int | None) -> None:
    """A tag counts wherever it is in the order, and only for its own serialiser."""
    own, other = TaggedJSONSerializer(), TaggedJSONSerializer()
    own.register(TagTimestamp, index=index)
    assert own.loads(own.dumps({"at": [TS]})) == {"at": [TS]}
    assert other.loads(other.dumps({"at": [TS]})) == {"at": [TEXT]}
    with flask.Flask(__name__).app_context():
        assert flask.jsonify([TS]).json == [TEXT]


def test_an_answer_of_flask() -> None:
    """The ``default`` of the JSON provider decides."""
    app: Any = flask.Flask(__name__)
    app.json.default = Timestamp.to_hex
    assert app.json.dumps(TS) == f'"{DIGITS}"'


@pytest.mark.parametrize(
    ("fallback", "written"),
    [
        (Timestamp.to_hex, DIGITS),
        (lambda value: value.to_hex() if isinstance(value, Timestamp) else repr(value), DIGITS),
        (repr, TEXT),
        (lambda value: f"<{type(value).__name__}>", TEXT),
        (lambda value: value.amount, TEXT),
        (None, TEXT),
    ],
)
def test_the_fallback_of_pydantic(fallback: Callable[[Any], Any] | None, written: str) -> None:
    """It decides if it knows timestamps, but not if it is for other types, or the same for all."""
    answer = Answer(body=[TS])
    assert json.loads(answer.model_dump_json(fallback=fallback)) == {"body": [written]}
    assert answer.model_dump(mode="json", fallback=fallback) == {"body": [written]}
    assert json.loads(pydantic.TypeAdapter(Any).dump_json(TS, fallback=fallback)) == written


def test_fastapi(monkeypatch: pytest.MonkeyPatch) -> None:
    """An encoder of the call decides, and so does an entry in the table."""
    assert jsonable_encoder([TS], custom_encoder={Timestamp: Timestamp.to_hex}) == [DIGITS]
    monkeypatch.setitem(ENCODERS_BY_TYPE, Timestamp, Timestamp.to_hex)
    assert jsonable_encoder([TS]) == [DIGITS]


def test_sqlite(monkeypatch: pytest.MonkeyPatch) -> None:
    """An adapter decides what is stored."""
    monkeypatch.setitem(sqlite3.adapters, (Timestamp, sqlite3.PrepareProtocol), Timestamp.to_hex)
    with closing(sqlite3.connect(":memory:")) as connection:
        assert connection.execute("SELECT ?", [TS]).fetchone() == (DIGITS,)


def test_structlog_and_jinja() -> None:
    """The ``default`` of the renderer decides, and ``finalize`` of the environment."""
    renderer = structlog.processors.JSONRenderer(default=Timestamp.to_hex)
    assert json.loads(renderer(None, "", {"at": TS})) == {"at": DIGITS}
    templates = jinja2.Environment(autoescape=True, finalize=Timestamp.to_hex)
    assert templates.from_string("{{ at }}").render(at=TS) == DIGITS


def test_pyramid() -> None:
    """An adapter applies to its own renderer only. Other renderers write the text."""
    own, other = JSON(), JSON()
    own.add_adapter(Timestamp, lambda value, request: value.to_hex())
    assert json.loads(own(None)([TS], {})) == [DIGITS]
    assert json.loads(other(None)([TS], {})) == [TEXT]
