"""``stamp_logs`` gives each record a timestamp when its logger is called, whatever handles the record."""

from __future__ import annotations

import copy
import io
import json
import logging
import logging.config
import pickle
import queue
import threading
import traceback
from collections.abc import Iterator
from logging.handlers import MemoryHandler, QueueHandler, QueueListener, SocketHandler
from pathlib import Path
from typing import Any

import loguru
import pytest
import structlog
from pythonjsonlogger.json import JsonFormatter
from uvicorn.logging import DefaultFormatter

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.integrations.logging import (
    EventBufferHandler,
    TimestampHandler,
    loguru_patcher,
    stamp_logs,
    structlog_processor,
)
from tests.integrations.log_records import Kept


@pytest.fixture(autouse=True)
def fresh_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    monkeypatch.setattr("flocktime.integrations.logging._stamping._has_warned_of_json", False)


@pytest.fixture
def clock() -> Iterator[Clock]:
    """The clock that stamps all records until the test ends."""
    stamp_logs(made := Clock())
    yield made
    stamp_logs(None)


def logger_with(*handlers: logging.Handler) -> logging.Logger:
    logger = logging.Logger("orders")
    for handler in handlers:
        logger.addHandler(handler)
    return logger


def formatting(handler: logging.Handler) -> logging.Handler:
    handler.setFormatter(logging.Formatter("%(flocktime)s"))
    return handler


LAST_HANDLERS = {
    "plain": lambda clock, kept: kept,
    "TimestampHandler": lambda clock, kept: TimestampHandler(clock, [kept]),
    "EventBufferHandler": lambda clock, kept: EventBufferHandler(EventBuffer(5, clock=clock), [kept]),
    "EventBufferHandler with a format": lambda clock, kept: formatting(EventBufferHandler(EventBuffer(5), [kept])),
}


@pytest.mark.parametrize("last", LAST_HANDLERS)
@pytest.mark.parametrize("delay", ["queue", "memory"])
def test_a_delayed_record_has_the_time_of_its_call(delay: str, last: str, clock: Clock, capsys: Any) -> None:
    """What happens after the call has a greater timestamp, however late the record is written. Our handlers keep it."""
    kept, waiting = Kept(form="%(flocktime)s"), queue.Queue[Any]()
    handler = LAST_HANDLERS[last](clock, kept)
    front = QueueHandler(waiting) if delay == "queue" else MemoryHandler(10, target=handler)
    before = clock.now()
    logger_with(front).warning("question")
    after = clock.now()
    listener = QueueListener(waiting, handler)
    listener.start()
    listener.stop()
    front.close()
    handler.close()
    assert before < Timestamp.from_str(*kept.lines) < after
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("last", ["TimestampHandler", "EventBufferHandler"])
def test_a_handler_behind_a_queue_asks_for_the_call(last: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Without ``stamp_logs``, its timestamps are too late, and one line says what to do."""
    waiting, handler = queue.Queue[Any](), LAST_HANDLERS[last](Clock(), Kept())
    for _ in range(3):
        logger_with(QueueHandler(waiting)).warning("question")
    listener = QueueListener(waiting, handler)
    listener.start()
    listener.stop()
    handler.close()
    assert capsys.readouterr().err.count("stamp_logs(clock)") == 1


@pytest.mark.parametrize(
    ("formatter", "expected"),
    [
        (None, "{} paid"),
        (DefaultFormatter("%(levelprefix)s %(message)s", use_colors=False), "{} WARNING:  paid"),
        (logging.Formatter("%(message)s at %(flocktime)s"), "paid at {}"),
        (logging.Formatter('{"m": "%(message)s"}'), '{{"m": "paid"}}'),
    ],
)
def test_a_prefix_needs_no_format(formatter: Any, expected: str, clock: Clock) -> None:
    """Each line of text shows its timestamp once, also behind a queue. JSON stays valid. Without the option, nothing is added."""
    waiting, text = queue.Queue[Any](), io.StringIO()
    handler = logging.StreamHandler(text)
    handler.setFormatter(formatter)
    stamp_logs(clock, prefix=True)
    logger_with(QueueHandler(waiting)).warning("paid")
    handler.handle(record := waiting.get())
    assert text.getvalue() == expected.format(clock.last) + "\n"
    stamp_logs(clock)
    assert handler.format(record) == expected.removeprefix("{} ").format(clock.last)


@pytest.mark.parametrize("last", ["TimestampHandler", "EventBufferHandler"])
@pytest.mark.parametrize(("capacity", "records", "warnings"), [(2, 40, 1), (100, 40, 1), (100, 1, 1), (1, 40, 0)])
def test_a_memory_handler_causes_one_warning(
    last: str, capacity: int, records: int, warnings: int, capsys: Any
) -> None:
    """Even a short delay is reported. A ``MemoryHandler`` that passes each record on at once causes no warning."""
    handler = LAST_HANDLERS[last](Clock(), Kept())
    memory = MemoryHandler(capacity, target=handler)
    for _ in range(records):
        logger_with(memory).warning("question")
    memory.close()
    handler.close()
    assert capsys.readouterr().err.count("stamp_logs(clock)") == warnings


def test_a_record_that_is_logged_during_a_flush_is_not_late(capsys: Any) -> None:
    """The target of an unrelated ``MemoryHandler`` may log."""
    logger, target = logger_with(TimestampHandler(Clock(), [kept := Kept()])), Kept()
    target.addFilter(lambda _: logger.warning("uploading"))
    logger_with(memory := MemoryHandler(10, target=target)).warning("question")
    memory.close()
    assert (len(kept.lines), capsys.readouterr().err) == (1, "")


@pytest.mark.parametrize(
    ("fields", "prefix", "warnings"),
    [
        (lambda at: {"message": "paid"}, True, 1),
        (lambda at: {"logger": "flocktime"}, True, 1),
        (lambda at: {"message": "paid"}, False, 0),
        (lambda at: {"at": str(at)}, True, 0),
        (lambda at: {"at": at.to_hex()}, True, 0),
        (lambda at: {"flocktime": str(Clock().now())}, True, 0),
    ],
)
def test_json_without_a_timestamp_causes_one_warning(
    fields: Any, prefix: bool, warnings: int, clock: Clock, capsys: Any
) -> None:
    """The lines stay valid JSON. A timestamp in another form, or from structlog, is enough."""

    class Json(logging.Formatter):
        def format(self, record: Any) -> str:
            return json.dumps(fields(record.flocktime))

    handler = logging.StreamHandler(text := io.StringIO())
    handler.setFormatter(Json())
    stamp_logs(clock, prefix=prefix)
    for _ in range(3):
        logger_with(handler).warning("paid")
    assert [len(json.loads(line)) for line in text.getvalue().splitlines()] == [1, 1, 1]
    assert capsys.readouterr().err.count("JSON lines without a timestamp") == warnings


def test_a_handler_finds_the_caller_on_the_stack(clock: Clock) -> None:
    """loguru's forwarding handler takes the first frame outside ``logging`` for the caller."""
    names: list[str] = []

    class Forwarding(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            names.extend(frame.name for frame in traceback.extract_stack() if frame.filename != logging.__file__)

    logger_with(Forwarding()).warning("paid")
    assert names[-2:] == ["test_a_handler_finds_the_caller_on_the_stack", "emit"]


def test_a_filter_of_the_logger_still_drops_records(clock: Clock) -> None:
    """The wrapper returns the result of the filters."""
    logger = logger_with(kept := Kept(form="%(message)s"))
    logger.addFilter(lambda record: record.msg == "paid")
    logger.warning("secret")
    logger.warning("paid")
    assert kept.lines == ["paid"]


def test_a_later_record_factory_changes_nothing(clock: Clock) -> None:
    """Records of any class are stamped, and keep that class."""

    class Own(logging.LogRecord):
        pass

    seen, before = [], logging.getLogRecordFactory()
    logger = logger_with(Kept())
    logger.addFilter(seen.append)
    logging.setLogRecordFactory(Own)
    try:
        logger.warning("")
    finally:
        logging.setLogRecordFactory(before)
    assert [(type(record), record.flocktime) for record in seen] == [(Own, clock.last)]


@pytest.mark.parametrize("form", [lambda at: at, str, Timestamp.to_hex])
def test_a_given_timestamp_is_kept(form: Any, clock: Clock) -> None:
    """``extra=`` may contain a timestamp in any form."""
    kept, given = Kept(form="%(flocktime)s"), Clock().now()
    logger_with(TimestampHandler(clock, [kept])).warning("", extra={"flocktime": form(given)})
    assert (kept.lines, clock.last) == ([str(given)], None)


def test_the_latest_call_counts(clock: Clock) -> None:
    """Each record costs one timestamp of one clock, and none after ``stamp_logs(None)``."""
    logger, other = logger_with(logging.NullHandler()), Clock()
    stamp_logs(other)
    logger.warning("")
    last = other.last
    stamp_logs(None)
    logger.warning("")
    assert (clock.last, other.last) == (None, last)
    assert last is not None
    with pytest.raises(TypeError, match="must be a Clock or a Flock, not str"):
        stamp_logs("orders")


def test_a_failing_clock_loses_no_line(clock: Clock, capsys: pytest.CaptureFixture[str]) -> None:
    """All three ways write the placeholder, and the error is reported once."""
    broken, kept, record = Clock(source=lambda: "noon"), Kept(form="%(flocktime)s"), {"extra": {}}
    stamp_logs(broken)
    logger_with(kept).warning("")
    loguru_patcher(broken)(record)
    found = [*kept.lines, record["extra"]["flocktime"], structlog_processor(broken)(None, "info", {})["flocktime"]]
    assert found == [str(Timestamp.MIN)] * 3
    assert capsys.readouterr().err.count("SourceError") == 1


def test_python_json_logger_needs_no_setting(clock: Clock) -> None:
    """It exports the field as text."""
    kept = Kept()
    kept.setFormatter(JsonFormatter())
    logger_with(kept).warning("paid")
    assert json.loads(*kept.lines) == {"message": "paid", "flocktime": str(clock.last)}


def test_structlog_and_loguru(clock: Clock) -> None:
    """Each event has one timestamp, also if structlog passes it to ``logging``, or formats a record of ``logging``."""
    kept, text = Kept(form="%(flocktime)s"), io.StringIO()
    processors = [structlog_processor(clock), structlog.stdlib.render_to_log_kwargs]
    structlog.wrap_logger(logger_with(kept), processors).warning("paid")
    assert kept.lines == [str(clock.last)]

    renderer = structlog.processors.JSONRenderer()
    kept.setFormatter(structlog.stdlib.ProcessorFormatter(renderer, foreign_pre_chain=[structlog_processor(Clock())]))
    logger_with(kept).warning("paid")
    assert json.loads(kept.lines[-1])["flocktime"] == str(clock.last)

    sink = loguru.logger.add(text, format="{extra[flocktime]}", enqueue=True)
    loguru.logger.patch(loguru_patcher(clock)).info("paid")
    loguru.logger.remove(sink)
    assert text.getvalue() == f"{clock.last}\n"


@pytest.mark.parametrize("reference", ["cfg://handlers.{}", "{}"])
@pytest.mark.parametrize("name", ["a_file", "z_file"])
def test_a_configuration_names_a_file_handler(name: str, reference: str, tmp_path: Path, monkeypatch: Any) -> None:
    """The handler exists once, whether ``dictConfig`` reaches it before or after the handlers that name it."""
    monkeypatch.setitem(logging.root.manager.loggerDict, "tests.named", logger := logging.Logger("tests.named"))
    stamping = {"()": TimestampHandler, "clock": Clock(), "handlers": [reference.format(name)], "formatter": "line"}
    settings = {
        "version": 1,
        "disable_existing_loggers": False,
        "formatters": {"line": {"format": "%(flocktime)s %(message)s"}},
        "handlers": {
            name: {"class": "logging.FileHandler", "filename": tmp_path / "log"},
            "m": stamping,
            "n": {**stamping},
        },
        "loggers": {"tests.named": {"handlers": ["m", "n", name]}},
    }
    logging.config.dictConfig(settings)
    logger.warning("paid")
    logger.handlers[-1].close()
    first, *others = (tmp_path / "log").read_text().splitlines()
    assert (Timestamp.from_str(first.removesuffix(" paid")), others) == (stamping["clock"].last, [first] * 2)
    assert logger.handlers[0]._handlers == logger.handlers[1]._handlers == logger.handlers[2:]

    stamping["handlers"] = ["flie"]
    with pytest.raises(ValueError, match="Unable to configure handler 'm'") as caught:
        logging.config.dictConfig(settings)
    assert "no handler 'flie'" in str(caught.value.__cause__)


def test_a_log_server_behind_a_queue_needs_no_flocktime(clock: Clock) -> None:
    """``QueueHandler`` copies each record."""
    waiting = queue.Queue[Any]()
    logger_with(QueueHandler(waiting)).warning("paid")
    sent = SocketHandler("localhost", 1).makePickle(waiting.get())
    assert b"flocktime." not in sent
    assert pickle.loads(sent[4:])["flocktime"] == str(clock.last)


class WithoutLock:
    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "lock"}


class Locking(logging.LogRecord, WithoutLock):
    pass


@pytest.mark.parametrize("is_stamped", [False, True])
def test_a_record_keeps_its_own_way_to_be_pickled(is_stamped: bool) -> None:
    """That includes a record that has passed a handler with a format."""
    record: Any = Locking("orders", logging.INFO, "", 1, "", (), None)
    record.lock, buffer = threading.Lock(), EventBuffer(1, clock=Clock())
    if is_stamped:
        formatting(EventBufferHandler(buffer)).handle(record)
        _, record = buffer.pop()
    for other in (pickle.loads(pickle.dumps(record)), copy.copy(record)):
        assert (type(other), hasattr(other, "lock")) == (Locking, False)
        assert getattr(other, "flocktime", None) == buffer.clock.last


def test_a_logger_with_its_own_filter_method_is_stamped(clock: Clock) -> None:
    """The method sees the timestamp, although it never calls ``Logger.filter``."""
    seen = []

    class Sampling(logging.Logger):
        def filter(self, record):
            seen.append(record.flocktime)
            return False

    before = clock.now()
    Sampling("orders").warning("low on paper")
    assert before < seen[0] < clock.now()
