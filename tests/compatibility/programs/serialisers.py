"""Timestamps in other libraries. What a program has registered with a library wins over flocktime's own conversion."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from unittest import mock

from flocktime import Timestamp
from tests.compatibility.programs import Results, at


def celery() -> Results:
    from kombu.serialization import dumps, loads
    from kombu.utils.json import register_type

    register_type(Timestamp, "timestamp", Timestamp.to_hex, Timestamp.from_hex)
    content_type, encoding, body = dumps([at(1)], serializer="json")
    yield "registered type", loads(body, content_type, encoding)


def flask() -> Results:
    from flask import Flask
    from flask.json.provider import DefaultJSONProvider
    from flask.json.tag import JSONTag, TaggedJSONSerializer

    class Provider(DefaultJSONProvider):
        @staticmethod
        def default(value: object) -> object:
            return value.to_hex() if isinstance(value, Timestamp) else DefaultJSONProvider.default(value)

    class Tag(JSONTag):
        key = " ts"

        def check(self, value: object) -> bool:
            return isinstance(value, Timestamp)

        def to_json(self, value: Timestamp) -> str:
            return value.to_hex()

        def to_python(self, value: str) -> Timestamp:
            return Timestamp.from_hex(value)

    yield "own JSON provider", Provider(Flask("shop")).dumps([at(1)])
    sessions = TaggedJSONSerializer()
    sessions.register(Tag)
    yield "registered tag of a session", sessions.loads(sessions.dumps([at(1)]))


def flask_by_default() -> Results:
    from flask import Flask

    yield "JSON", Flask("shop").json.dumps([at(1)])


def fastapi() -> Results:
    from fastapi.encoders import ENCODERS_BY_TYPE, jsonable_encoder

    yield "custom encoder", jsonable_encoder([at(1)], custom_encoder={Timestamp: Timestamp.to_hex})
    with mock.patch.dict(ENCODERS_BY_TYPE, {Timestamp: Timestamp.to_int}):
        yield "registered type", jsonable_encoder([at(1)])


def pydantic_model() -> Results:
    from pydantic import TypeAdapter

    adapter = TypeAdapter(Timestamp)
    yield "written", [adapter.dump_python(at(1)), adapter.dump_json(at(1))]
    yield "read", adapter.validate_json(at(1).to_json())


def pydantic_fallback() -> Results:
    from pydantic_core import to_json

    yield "own fallback", to_json([at(1)], fallback=Timestamp.to_hex)


def structlog() -> Results:
    from structlog.processors import JSONRenderer

    yield "own default", JSONRenderer(default=Timestamp.to_hex)(None, "info", {"at": at(1)})


def sqlite() -> Results:
    with closing(sqlite3.connect(":memory:")) as database, mock.patch.dict(sqlite3.adapters):
        sqlite3.register_adapter(Timestamp, Timestamp.to_hex)
        yield "registered adapter", database.execute("SELECT ?", [at(1)]).fetchone()


def sqlite_by_default() -> Results:
    with closing(sqlite3.connect(":memory:")) as database:
        yield "parameter", database.execute("SELECT ?", [at(1)]).fetchone()
