"""A timestamp is a value that the libraries of the documentation take, wherever they take dates and UUIDs."""

# pytest: slow

from __future__ import annotations

import copy
import json
import logging
import pickle
import pickletools
from collections.abc import Callable
from dataclasses import asdict, dataclass
from logging.handlers import SocketHandler
from typing import Any

import flask
import httpx
import jinja2
import pandas
import prometheus_client
import pydantic
import pytest
import requests
import structlog
from django.core.serializers.json import DjangoJSONEncoder
from kombu import serialization
from markupsafe import Markup, escape
from opentelemetry.attributes import BoundedAttributes
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from psycopg import sql
from sqlalchemy import Column, MetaData, Table, create_engine, select
from sqlalchemy.dialects import mysql, postgresql, sqlite

from flocktime import BACKEND, Clock, EventBuffer, Flock, Timestamp
from flocktime.integrations.logging import EventBufferHandler, TimestampHandler
from flocktime.integrations.logging._records import stamp
from flocktime.integrations.psycopg import register
from flocktime.integrations.requests import mount
from flocktime.integrations.sqlalchemy import TimestampType
from tests.interpreters import run_python

TS = Timestamp(1_795_400_000_123_456, 3, node=0x2A, epoch=1)
TEXT = str(TS)


class Answer(pydantic.BaseModel):
    body: dict[str, Any]


def by_flask(ts: Timestamp) -> Any:
    with flask.Flask(__name__).app_context():
        return flask.jsonify([ts]).json[0]


def in_a_session_of_flask(ts: Timestamp) -> Any:
    app = flask.Flask(__name__)
    app.secret_key = "key"
    serializer = flask.sessions.SecureCookieSessionInterface().get_signing_serializer(app)
    assert serializer is not None
    return serializer.loads(serializer.dumps({"at": ts}))["at"]


def as_a_task_argument(ts: Timestamp) -> Any:
    kind, encoding, body = serialization.dumps([[ts], {}], "json")
    return serialization.loads(body, kind, encoding)[0][0]


def as_a_span_attribute(ts: Timestamp) -> Any:
    span = TracerProvider().get_tracer("tests").start_span("sale", attributes={"at": ts})
    return span.attributes["at"]


def as_a_metric_attribute(ts: Timestamp) -> Any:
    reader = InMemoryMetricReader()
    MeterProvider([reader]).get_meter("tests").create_counter("sales").add(1, {"at": ts})
    found = json.loads(reader.get_metrics_data().to_json())
    return found["resource_metrics"][0]["scope_metrics"][0]["metrics"][0]["data"]["data_points"][0]["attributes"]["at"]


def as_an_exemplar(ts: Timestamp) -> Any:
    registry = prometheus_client.CollectorRegistry()
    prometheus_client.Counter("sales", "", registry=registry).inc(exemplar={"flocktime": str(ts)})
    return next(iter(registry.collect())).samples[0].exemplar.labels["flocktime"]


def as_a_label(ts: Timestamp) -> Any:
    registry = prometheus_client.CollectorRegistry()
    prometheus_client.Gauge("sales", "", ["at"], registry=registry).labels(ts).set(1)
    return next(iter(registry.collect())).samples[0].labels["at"]


#: What each library makes of a timestamp that a program hands to it as it is.
LIBRARIES: dict[str, Callable[[Timestamp], Any]] = {
    "Flask": by_flask,
    "a session of Flask": in_a_session_of_flask,
    "Jinja": lambda ts: jinja2.Environment(autoescape=True).from_string("{{ at }}").render(at=ts),
    "pydantic": lambda ts: json.loads(Answer(body={"at": ts}).model_dump_json())["body"]["at"],
    "Celery": as_a_task_argument,
    "structlog": lambda ts: json.loads(structlog.processors.JSONRenderer()(None, "", {"at": ts}))["at"],
    "a span of OpenTelemetry": as_a_span_attribute,
    "a metric of OpenTelemetry": as_a_metric_attribute,
    "a label of Prometheus": as_a_label,
    "an exemplar of Prometheus, as documented": as_an_exemplar,
    "httpx": lambda ts: httpx.Request("GET", "http://localhost", params={"at": ts}).url.params["at"],
    "json, as documented": lambda ts: json.loads(json.dumps([ts], default=str))[0],
    "Django, as documented": lambda ts: json.loads(json.dumps([str(ts)], cls=DjangoJSONEncoder))[0],
    "pandas, as documented": lambda ts: json.loads(pandas.Series([ts]).to_json(default_handler=str))["0"],
}


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_library_writes_the_text(library: str) -> None:
    """An answer, a task argument, an attribute or a label has the text of the timestamp."""
    assert LIBRARIES[library](TS) == TEXT


@pytest.mark.parametrize("spec", ["", ".33", ">60", "&<60"])
def test_markup_formats_it_like_text(spec: str) -> None:
    """A template and ``Markup.format`` take the same format specifications as an f-string, and escape the result."""
    shown = jinja2.Environment(autoescape=True).from_string("{{ form.format(at) }}")
    assert shown.render(form=Markup(f"<b>{{:{spec}}}</b>"), at=TS) == f"<b>{escape(f'{TS:{spec}}')}</b>"


def test_pydantic_keeps_the_timestamp_in_python() -> None:
    """Only JSON has the text."""
    assert Answer(body={"at": TS}).model_dump() == {"body": {"at": TS}}


@pytest.mark.parametrize("first", ["flocktime", "fastapi"])
def test_fastapi_answers_with_a_timestamp(first: str) -> None:
    """A dictionary in an answer may hold timestamps, whichever of the two was imported first."""
    program = f"""
import {first}
from fastapi.encoders import jsonable_encoder
from flocktime import Timestamp
print(jsonable_encoder({{"at": [Timestamp(5)]}}))
"""
    run = run_python("-P", "-c", program, check=False)
    assert (run.stdout, run.stderr) == (f"{{'at': ['{Timestamp(5)}']}}\n", "")


def test_other_readers_of_the_json_method_get_json() -> None:
    """ujson copies the result of ``__json__`` into its output, so that is a JSON string."""
    assert json.loads(TS.__json__()) == TEXT


@pytest.mark.parametrize("spec", ["<60", ">60", "^60", ".5", ""])
def test_formats_are_those_of_text(spec: str) -> None:
    """A timestamp can be aligned in a line."""
    assert format(TS, spec) == format(TEXT, spec)
    with pytest.raises(ValueError, match="Unknown format code"):
        format(TS, "x")


# Log records


class Kept(logging.Handler):
    """Keeps the records."""

    def __init__(self) -> None:
        super().__init__()
        self.records: list[Any] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.records.append(record)


def logged(buffered: bool) -> Any:
    """A record as the handlers behind ours get it."""
    kept = Kept()
    handler = EventBufferHandler(EventBuffer(5), [kept]) if buffered else TimestampHandler(Clock(), [kept])
    handler.handle(logging.makeLogRecord({"msg": "low on paper", "levelno": logging.WARNING}))
    handler.close()
    return kept.records[0]


@pytest.mark.parametrize("buffered", [False, True])
def test_a_log_record_has_a_timestamp_and_its_text(buffered: bool) -> None:
    """Programs read a ``Timestamp``. Exporters, which read ``vars(record)``, find text."""
    record = logged(buffered)
    assert isinstance(record.flocktime, Timestamp)
    exported = vars(record)["flocktime"]
    assert isinstance(exported, str)
    assert exported == str(record.flocktime) == json.loads(json.dumps(exported))
    assert logging.Formatter("%(flocktime)s").format(record) == exported
    assert logging.Formatter("{flocktime.node:x}", style="{").format(record) == f"{record.flocktime.node:x}"


@pytest.mark.parametrize("form", ["%(flocktime)d", "%(flocktime)r", "%(flocktime).33s", "%(flocktime)60s"])
def test_a_log_format_shows_what_the_timestamp_shows(form: str) -> None:
    """The text that exporters find makes no difference to formats."""
    record = logged(False)
    assert logging.Formatter(form).format(record) == form % {"flocktime": record.flocktime}


def test_an_exporter_that_logs_gets_no_timestamp_again(caplog: pytest.LogCaptureFixture) -> None:
    """OpenTelemetry logs a warning about values of other types. If each warning had one, that would never end."""
    assert BoundedAttributes(attributes={"flocktime": vars(logged(False))["flocktime"]})["flocktime"]
    assert caplog.records == []


def test_a_copy_of_a_log_record_has_both() -> None:
    """Records travel to other processes as pickles, and to other handlers as their attributes."""
    record = logged(False)
    attributes = logging.makeLogRecord(copy.deepcopy(vars(record)))
    for other in (copy.copy(record), copy.deepcopy(record), pickle.loads(pickle.dumps(record)), attributes):
        assert (other.flocktime, vars(other)["flocktime"]) == (record.flocktime, str(record.flocktime))


def test_other_log_records_stay_as_they_are() -> None:
    """Only a record with a timestamp has the attribute, which can be set to anything and deleted, as any other."""
    record: Any = logging.makeLogRecord({})
    assert type(record) is logging.LogRecord
    assert "flocktime" not in dir(record)
    record = logged(False)
    assert {name: getattr(record, name) for name in dir(record)}["flocktime"] == record.flocktime
    for value in (None, TS, "noon"):
        record.flocktime = value
        assert record.flocktime == value
    for _ in range(2):
        del record.flocktime
        assert "flocktime" not in dir(record)
        with pytest.raises(AttributeError, match="flocktime"):
            del record.flocktime
        stamp(record, TS)


def test_a_log_server_needs_no_flocktime() -> None:
    """What ``SocketHandler`` sends contains plain text."""
    record = logged(False)
    sent = SocketHandler("localhost", 1).makePickle(record)[4:]
    assert {name for _, name, _ in pickletools.genops(sent) if "flocktime." in str(name)} == set()
    text = pickle.loads(sent)["flocktime"]
    assert (type(text), text) == (str, str(record.flocktime))


class Slotted(logging.LogRecord):
    __slots__ = ("request",)


def test_records_of_other_classes() -> None:
    """A record factory may return any subclass. Its records can be copied and sent to other processes."""
    record: Any = Slotted("orders", logging.INFO, "", 1, "", (), None)
    record.request = 7
    stamp(record, TS)
    for other in (record, copy.copy(record), pickle.loads(pickle.dumps(record))):
        assert isinstance(other, Slotted)
        assert (other.request, other.flocktime, vars(other)["flocktime"]) == (7, TS, str(TS))


# Settings


@dataclass
class Settings:
    clock: Clock
    buffer: EventBuffer
    flock: Flock | None
    since: Timestamp


def test_copied_settings_refer_to_the_same_clock() -> None:
    """``asdict`` and ``deepcopy`` copy the settings, but neither the clock, nor the flock, nor the event buffer."""
    flock = None if BACKEND == "pure" else Flock("127.0.0.1:0")
    settings = Settings(Clock(), EventBuffer(5), flock, TS)
    for copied in (asdict(settings), vars(copy.deepcopy(settings)), copy.deepcopy(vars(settings))):
        assert all(copied[name] is value for name, value in vars(settings).items())
    if flock is not None:
        assert copy.copy(flock) is flock
        flock.close()


def test_a_session_with_a_clock_can_be_copied() -> None:
    """Both sessions of requests use the same clock."""
    session = requests.Session()
    mount(session, Clock())
    assert copy.deepcopy(session).adapters.keys() == session.adapters.keys()


# Databases


def test_sqlalchemy_prints_literals() -> None:
    """A printed query with its values runs in a database shell."""
    sales = Table("sales", MetaData(), Column("at", TimestampType), Column("back", TimestampType))
    query = select(sales.c.at).where(sales.c.at >= TS)
    printed = {
        dialect.name: str(query.compile(dialect=dialect, compile_kwargs={"literal_binds": True})).partition(">= ")[2]
        for dialect in (postgresql.dialect(), mysql.dialect(), sqlite.dialect())
    }
    digits = TS.to_hex()
    assert printed == {"postgresql": f"decode('{digits}', 'hex')", "mysql": f"x'{digits}'", "sqlite": f"x'{digits}'"}

    engine = create_engine("sqlite://")
    sales.metadata.create_all(engine)
    with engine.begin() as connection:
        inserted = sales.insert().values(at=TS, back=None).compile(engine, compile_kwargs={"literal_binds": True})
        connection.exec_driver_sql(str(inserted))
        assert connection.execute(query).scalars().all() == [TS]


def test_psycopg_prints_literals() -> None:
    """So does psycopg, after ``register``."""
    register()
    assert sql.Literal(TS).as_string(None).endswith("::bytea")
