"""Log records get timestamps in the order of the log. ``EventBufferHandler`` does not block the threads that log."""

from __future__ import annotations

import asyncio
import json
import logging
import logging.config
import os
import sys
import threading
from collections.abc import Iterator
from logging.handlers import QueueHandler
from pathlib import Path
from typing import Any

import pytest

import flocktime.integrations.logging
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.integrations.logging import EventBufferHandler, TimestampHandler, hand_on
from flocktime.integrations.logging._records import stamp
from flocktime.testing import ManualSource
from tests.buffers import TIMEOUT_S, Running, Watched, adds_up, events, is_ascending, together
from tests.children import exit_statuses
from tests.integrations.log_records import Kept
from tests.interpreters import environment, run_python

needs_fork = pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")


@pytest.fixture
def logger() -> Iterator[logging.Logger]:
    """A logger without a parent."""
    logger = logging.Logger("tests", logging.DEBUG)
    yield logger
    for handler in logger.handlers:
        handler.close()


def test_timestamps_ascend_in_each_file(
    logger: logging.Logger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whichever threads and child loggers log, all files have the same lines, and their timestamps ascend strictly."""
    files = [tmp_path / "a.log", tmp_path / "b.log"]
    logger.addHandler(TimestampHandler(Clock(), map(logging.FileHandler, files)))
    logger.handlers[0].setFormatter(logging.Formatter("%(flocktime)s"))
    child = logging.Logger("tests.child")
    child.parent = logger
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)  # threads then interrupt each other in the middle of a call
    try:
        together(*[lambda each=each: [each.warning("") for _ in range(500)] for each in (logger, logger, child)])  # type: ignore[misc]
    finally:
        sys.setswitchinterval(interval)
    lines, others = (file.read_text().splitlines() for file in files)
    assert len(lines) == 1_500
    assert lines == others == sorted(set(lines))


def test_dict_config(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """A description, as in Django's ``LOGGING``, makes the handler."""
    monkeypatch.setitem(logging.root.manager.loggerDict, "tests.described", logging.Logger("tests.described"))
    settings = {
        "version": 1,
        "disable_existing_loggers": False,
        "formatters": {"line": {"format": "%(flocktime)s %(message)s"}},
        "handlers": {"console": {"()": TimestampHandler, "clock": Clock(node=5), "formatter": "line"}},
        "loggers": {"tests.described": {"handlers": ["console"]}},
    }
    logging.config.dictConfig(settings)
    logging.getLogger("tests.described").warning("low on %s", "paper")
    timestamp, _, message = capsys.readouterr().err.partition(" ")
    assert (Timestamp.from_str(timestamp).node, message) == (5, "low on paper\n")


def test_json_lines(capsys: pytest.CaptureFixture[str]) -> None:
    """A formatter finds a text in the fields of the record, as that of python-json-logger does, or converts the timestamp."""

    class JsonFormatter(logging.Formatter):
        def format(self, record: logging.LogRecord) -> str:
            return json.dumps([vars(record)["flocktime"], str(record.flocktime)])  # type: ignore[attr-defined]

    clock = Clock()
    handler = TimestampHandler(clock)
    handler.setFormatter(JsonFormatter())
    handler.handle(logging.makeLogRecord({"levelno": logging.INFO}))
    assert json.loads(capsys.readouterr().err) == [str(clock.last)] * 2


def test_handlers_are_objects() -> None:
    """Their names, as in ``dictConfig``, raise an error at once, and not when the first record is written."""
    for make in (lambda: TimestampHandler(Clock(), ["file"]), lambda: EventBufferHandler(EventBuffer(5), ["file"])):  # type: ignore[list-item]
        with pytest.raises(TypeError, match=r"handlers must be logging\.Handler objects, not str"):
            make()
    with pytest.raises(TypeError, match=r"handlers must be a list of logging\.Handler objects, not StreamHandler"):
        TimestampHandler(Clock(), logging.StreamHandler())  # type: ignore[arg-type]


def test_handlers_keep_their_level_and_format(logger: logging.Logger) -> None:
    """The format of a ``TimestampHandler`` is that of the handlers that have none."""
    own, plain = Kept(logging.ERROR), Kept()
    plain.formatter = None
    handler = TimestampHandler(Clock(), [own, plain])
    for form in ("%(levelname)s", "%(message)s"):
        handler.setFormatter(logging.Formatter(form))
    logger.addHandler(handler)
    logger.warning("first")
    logger.error("second")
    assert plain.lines == ["first", "second"]
    assert [line.split("|")[1:] for line in own.lines] == [["ERROR", "second"]]


@pytest.mark.parametrize("kind", ["direct", "buffered", "formatted"])
def test_a_line_without_timestamp_is_written(
    kind: str, logger: logging.Logger, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """While the clock fails, no line is lost. Each has a placeholder that sorts first, and one line reports the error."""
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    kept, failing = Kept(), [True]

    def read() -> Any:
        return "noon" if failing else 1_800_000_000_000_000_000

    clock = Clock(source=read)
    buffer = EventBuffer(5, clock=clock)
    handler = TimestampHandler(clock, [kept]) if kind == "direct" else EventBufferHandler(buffer, [kept])
    if kind == "formatted":
        handler.setFormatter(logging.Formatter("%(flocktime)s"))
    logger.addHandler(handler)
    logger.warning("1")
    logger.warning("2")
    failing.clear()
    logger.warning("3")
    handler.flush()
    reported = capsys.readouterr().err
    assert (reported.count("SourceError"), reported.count("\n")) == (1, 1)
    stamps = [line.split("|")[0] for line in kept.lines]
    assert stamps[:2] == [str(Timestamp.MIN)] * 2
    assert Timestamp.from_str(stamps[2]) > Timestamp.MIN
    texts = [line.split("|")[2] for line in kept.lines]
    assert texts == (stamps if kind == "formatted" else ["1", "2", "3"])
    handler.close()


def test_a_record_without_timestamp() -> None:
    """Programs see ``None``, and any format of a timestamp works."""
    record: Any = logging.makeLogRecord({})
    stamp(record, None)
    assert record.flocktime is None
    assert logging.Formatter("{flocktime.node:x} {flocktime}", style="{").format(record) == f"0 {Timestamp.MIN}"


def test_records_are_prepared(logger: logging.Logger) -> None:
    """Message, arguments and traceback are text, in the same record that ``QueueHandler`` creates."""
    buffer = EventBuffer(5)
    logger.addHandler(EventBufferHandler(buffer))
    argument = ["mutable"]
    try:
        _ = 1 / 0
    except ZeroDivisionError:
        logger.exception("it was %s, %d times", argument, 3)
    argument.append("changed")
    timestamp, record = buffer.pop()
    assert isinstance(timestamp, Timestamp)
    assert record.getMessage().startswith("it was ['mutable'], 3 times\nTraceback")
    assert "ZeroDivisionError" in record.getMessage()
    assert (record.levelname, record.name, record.args, record.exc_info) == ("ERROR", "tests", None, None)
    source = logging.makeLogRecord({"msg": "a %s", "args": ("b",)})
    expected = vars(QueueHandler(None).prepare(source))  # type: ignore[arg-type]
    EventBufferHandler(buffer).emit(logging.makeLogRecord({"msg": "a %s", "args": ("b",)}))
    found = vars(buffer.pop()[1])
    times = {"created", "msecs", "relativeCreated"}
    assert {name: value for name, value in found.items() if name not in times} == {
        name: value for name, value in expected.items() if name not in times
    }


def test_later_handlers_see_the_timestamp(logger: logging.Logger) -> None:
    """The original record has the timestamp too."""
    buffer, behind = EventBuffer(5), Kept()
    logger.addHandler(EventBufferHandler(buffer))
    logger.addHandler(behind)
    logger.warning("hello %s", "world")
    timestamp, _ = buffer.pop()
    assert behind.lines == [f"{timestamp}|WARNING|hello world"]


def test_records_are_handed_on(logger: logging.Logger) -> None:
    """Each handler gets the records of its level, in order and with their timestamp, until the buffer is closed."""
    buffer = Watched(100)
    logger.addHandler(EventBufferHandler(buffer))
    everything, errors = Kept(), Kept(logging.ERROR)
    reader = Running(lambda: hand_on(buffer, iter([everything, errors])))
    buffer.wait_for_waiters()
    for number in range(10):
        (logger.error if number % 5 == 0 else logger.info)("number %d", number)
    buffer.close()
    reader.result()
    assert [line.split("|")[2] for line in everything.lines] == [f"number {number}" for number in range(10)]
    timestamps = [Timestamp.from_str(line.split("|")[0]) for line in everything.lines]
    assert timestamps == sorted(set(timestamps))
    assert errors.lines == [everything.lines[0], everything.lines[5]]


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest"])
def test_logging_does_not_block(logger: logging.Logger, overflow: Any, capsys: pytest.CaptureFixture[str]) -> None:
    """Without a consumer, records are dropped or refused. ``handleError`` gets the refused ones."""
    buffer, failed = EventBuffer(2, overflow=overflow), []
    handler = EventBufferHandler(buffer)
    logger.addHandler(handler)
    logger.info("1")
    logger.info("2")
    logger.info("3")
    complaint = capsys.readouterr().err
    assert ("BufferFull" in complaint) == (overflow == "reject")
    handler.handleError = failed.append  # type: ignore[method-assign, assignment]
    logger.info("4")
    assert [record.getMessage() for record in failed] == (["4"] if overflow == "reject" else [])
    kept = [record.getMessage() for record in events(buffer.drain())]
    assert kept == (["1", "2"] if overflow == "reject" else ["3", "4"])
    assert adds_up(buffer)


def test_errors_are_handled(logger: logging.Logger) -> None:
    """A closed buffer or an invalid record does not raise in the program that logs."""
    buffer, failed = EventBuffer(5), []
    handler = EventBufferHandler(buffer)
    handler.handleError = failed.append  # type: ignore[method-assign, assignment]
    logger.addHandler(handler)
    logger.info("one %s too many", 1, 2)
    assert len(buffer) == 0
    buffer.close()
    logger.info("closed")
    assert [record.msg for record in failed] == ["one %s too many", "closed"]
    assert buffer.stats().rejected == 1


def test_threads(logger: logging.Logger) -> None:
    """The records of all threads are in one order, which keeps that of each thread."""
    buffer = EventBuffer(1_000)
    logger.addHandler(EventBufferHandler(buffer))
    together(*[lambda name=name: [logger.info("%s %d", name, each) for each in range(100)] for name in "abc"])  # type: ignore[misc]
    pairs = buffer.drain()
    assert is_ascending(pairs)
    messages = [record.getMessage() for record in events(pairs)]
    for name in "abc":
        assert [message for message in messages if message[0] == name] == [f"{name} {each}" for each in range(100)]


def test_levels_filters_and_formats(logger: logging.Logger) -> None:
    """Level, filters and formatter apply as for any handler."""
    buffer = EventBuffer(5)
    handler = EventBufferHandler(buffer)
    handler.setLevel(logging.WARNING)
    handler.addFilter(lambda record: "secret" not in record.getMessage())
    handler.setFormatter(logging.Formatter("<%(message)s>"))
    logger.addHandler(handler)
    logger.info("too low")
    logger.error("a secret")
    logger.error("this one")
    assert [record.getMessage() for record in events(buffer.drain())] == ["<this one>"]


@pytest.mark.parametrize(
    ("style", "form"),
    [("%", "%(flocktime)s %(message)s"), ("{", "{flocktime!s:>60} {message}"), ("$", "$flocktime $message")],
)
def test_a_format_may_contain_the_timestamp(logger: logging.Logger, style: Any, form: str) -> None:
    """The text has the timestamp of the record, whichever thread takes it out. The thread that logs formats it."""
    here, there, kept = EventBuffer(9), EventBuffer(9), Kept(form="%(flocktime)s|%(message)s")
    for handler in (EventBufferHandler(here, [kept]), EventBufferHandler(there)):
        handler.setFormatter(InThread(form, style=style))
        logger.handlers = [handler]
        for number in range(5):
            logger.warning("%d left", number)
        handler.close()
    name = threading.current_thread().name
    pairs = [(str(timestamp), record.getMessage()) for timestamp, record in there.drain()]
    for lines in (pairs, [tuple(line.split("|")) for line in kept.lines]):
        assert [text.split() for _, text in lines] == [
            [at, str(each), "left", name] for each, (at, _) in enumerate(lines)
        ]


@pytest.mark.slow
@pytest.mark.parametrize("form", ["{flocktime}", "{flocktime:.33}", "{flocktime.physical_us}"])
@pytest.mark.parametrize("own", [False, True])
def test_a_text_has_the_timestamp_of_its_record(form: str, own: bool, logger: logging.Logger) -> None:
    """Whichever part it shows, and however soon another thread takes the record out. ``prepare`` may be overridden."""

    class Own(EventBufferHandler):
        def prepare(self, record: logging.LogRecord) -> Any:
            return super().prepare(record)

    buffer, interval = EventBuffer(5_000), sys.getswitchinterval()
    logger.addHandler((Own if own else EventBufferHandler)(buffer))
    logger.handlers[0].setFormatter(logging.Formatter(form, style="{"))
    sys.setswitchinterval(1e-6)
    try:
        reader = Running(lambda: [(record.getMessage(), form.format(flocktime=at)) for at, record in buffer])
        together(*[lambda: [logger.info("") for _ in range(500)]] * 3)  # type: ignore[misc]
    finally:
        sys.setswitchinterval(interval)
        buffer.close()
    lines = reader.result()
    assert len(lines) == 1_500
    assert [text for text, _ in lines] == [expected for _, expected in lines]


@pytest.mark.parametrize("form", [None, "{message}", "{flocktime} {message}", "{flocktime.logical} {message}"])
@pytest.mark.parametrize("copies", [False, True])
def test_an_overridden_prepare_runs_once(form: str | None, copies: bool, logger: logging.Logger) -> None:
    """Its changes are in the record once, whether it makes them before or after formatting, and with the final timestamp."""
    calls = []

    class Own(EventBufferHandler):
        def prepare(self, record: logging.LogRecord) -> Any:
            calls.append(record)
            record.msg = f"[tenant] {record.msg}"
            if copies:
                record = super().prepare(record)
            else:
                record.msg, record.args = self.format(record), None
            record.msg += "!"
            return record

    buffer = EventBuffer(5, clock=Clock(source=ManualSource(1_795_400_000_000_000)))
    logger.addHandler(Own(buffer))
    logger.handlers[0].setFormatter(None if form is None else logging.Formatter(form, style="{"))
    logger.info("low on %s", "paper")
    at, record = buffer.pop()
    assert record.getMessage() == (form or "{message}").format(flocktime=at, message="[tenant] low on paper") + "!"
    assert len(calls) == 1


def test_what_prepare_derives_has_the_final_timestamp(logger: logging.Logger) -> None:
    """With a formatter, ``prepare`` may copy the timestamp or its texts to other attributes."""

    class Own(EventBufferHandler):
        def prepare(self, record: Any) -> Any:
            record.at, record.text, record.digits = (
                record.flocktime,
                f"at {record.flocktime}",
                record.flocktime.to_hex(),
            )
            return super().prepare(record)

    buffer = EventBuffer(5)
    logger.addHandler(Own(buffer))
    logger.handlers[0].setFormatter(logging.Formatter())
    logger.info("")
    at, record = buffer.pop()
    assert (record.flocktime, record.at, record.text, record.digits) == (at, at, f"at {at}", at.to_hex())


def test_arguments_become_text_once(logger: logging.Logger) -> None:
    """That may take a database query, which logs. A formatter can change the message and the arguments nevertheless."""

    class Rows:
        def __str__(self) -> str:
            logger.info("SELECT")
            return "rows"

    class Secretive(logging.Formatter):
        def format(self, record: logging.LogRecord) -> str:
            if record.args == ("secret",):
                record.args = ("***",)
            if "password" in record.msg:
                record.msg = record.msg.replace("password", "word")
            return super().format(record)

    buffer = EventBuffer(9)
    logger.addHandler(EventBufferHandler(buffer))
    logger.handlers[0].setFormatter(Secretive("%(message)s"))
    for argument in (Rows(), "secret"):
        logger.info("it is %s", argument)
    logger.info("password %s", "a")
    assert [record.getMessage() for record in events(buffer.drain())] == ["SELECT", "it is rows", "it is ***", "word a"]


class Inner:
    """A value whose text is made while a handler writes the record, and logs."""

    def __init__(self, logger: logging.Logger) -> None:
        self.logger = logger

    def __str__(self) -> str:
        self.logger.info("inner")
        return "text"


@pytest.mark.parametrize("kind", ["direct", "buffered"])
@pytest.mark.parametrize("where", ["message", "argument", "field", "exception", "handler"])
def test_handlers_may_log(kind: str, where: str, logger: logging.Logger) -> None:
    """Whatever they log while they write a record, all files have the same lines, and their timestamps ascend."""

    class Chatty(Kept):
        def emit(self, record: logging.LogRecord) -> None:
            if where == "handler" and record.getMessage() != "inner":
                logger.info("inner")
            super().emit(record)

    form = logging.Formatter("%(flocktime)s|%(field)s %(message)s", defaults={"field": ""})
    files = [Kept(), Chatty()]
    for file in files:
        file.setFormatter(form)
    handler = TimestampHandler(Clock(), files) if kind == "direct" else EventBufferHandler(EventBuffer(99), files)
    logger.addHandler(handler)
    message: Any = Inner(logger) if where == "message" else "%s"
    arguments = [] if where == "message" else [Inner(logger) if where == "argument" else "text"]
    logger.info(message, *arguments, extra={"field": Inner(logger)} if where == "field" else None)
    try:
        raise ValueError(Inner(logger) if where == "exception" else "")
    except ValueError:
        logger.exception("text")
    handler.flush()
    handler.flush()  # the first one does not wait for records that the handlers log meanwhile
    first, second = (file.lines for file in files)
    assert first == second == sorted(first)
    assert sum(line.endswith("inner") for line in first) >= 1


def test_a_handler_that_always_logs_comes_to_an_end(logger: logging.Logger) -> None:
    """One line leads to a limited number of others."""
    kept = Kept()
    kept.addFilter(lambda _: logger.info("again") or True)
    logger.addHandler(TimestampHandler(Clock(), [kept]))
    logger.info("first")
    assert len(kept.lines) == flocktime.integrations.logging._handlers._MAX_INNER


@pytest.mark.parametrize("arguments", [({"password": "secret"},), ({"password": "secret"}, 1), (["secret"], 1)])
def test_a_handler_may_change_arguments(arguments: tuple[Any, ...], logger: logging.Logger) -> None:
    """A filter of the handler that writes may hide a password, also in place."""
    kept = Kept()

    def hide(record: Any) -> bool:
        values = record.args if isinstance(record.args, dict) else record.args[0]
        values[next(iter(values)) if isinstance(values, dict) else 0] = "***"
        return True

    kept.addFilter(hide)
    logger.addHandler(TimestampHandler(Clock(), [kept]))
    logger.info(" ".join(["%s"] * len(arguments)), *arguments)
    assert "***" in kept.lines[0]
    assert "secret" not in kept.lines[0]


def test_a_format_that_fails_loses_no_line(logger: logging.Logger, capsys: pytest.CaptureFixture[str]) -> None:
    """The error is reported, and the record has its message."""
    kept = Kept(form="%(message)s")
    handler = EventBufferHandler(EventBuffer(9), [kept])
    handler.setFormatter(logging.Formatter("%(user)s %(message)s"))
    logger.addHandler(handler)
    logger.info("low on %s", "paper")
    handler.flush()
    assert kept.lines == ["low on paper"]
    assert "user" in capsys.readouterr().err


class InThread(logging.Formatter):
    """Adds the name of the thread that formats."""

    def format(self, record: logging.LogRecord) -> str:
        return f"{super().format(record)} {threading.current_thread().name}"


def test_close_ends_the_thread(logger: logging.Logger) -> None:
    """A handler that is closed and no longer used leaves no thread behind. If it is used, it has one again."""
    others = set(threading.enumerate())
    kept = Kept(form="%(message)s")
    handler = EventBufferHandler(EventBuffer(9), [kept])
    logger.addHandler(handler)
    for number in range(3):
        logger.info("%d", number)
        handler.flush()
        assert kept.lines[-1] == str(number)
        (thread,) = set(threading.enumerate()) - others
        handler.close()
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()


def test_a_handler_may_need_the_lock_of_logging(logger: logging.Logger, monkeypatch: pytest.MonkeyPatch) -> None:
    """``dictConfig`` closes a handler while it holds that lock. The record is then written afterwards."""
    monkeypatch.setattr(flocktime.integrations.logging._handlers, "_CLOSE_S", 0.01)
    writing, closed, seen = threading.Event(), threading.Event(), []

    class Asking(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            writing.set()
            closed.wait()  # stands for the lock
            seen.append(record.getMessage())

    handler = EventBufferHandler(EventBuffer(5), [Asking()])
    logger.addHandler(handler)
    logger.info("1")
    logger.info("2")
    writing.wait()
    Running(handler.close).result()
    closed.set()
    monkeypatch.undo()
    Running(handler.close).result()
    assert seen == ["1", "2"]


PROGRAM = """
import logging, multiprocessing, os, sys
from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler

buffer = EventBuffer(10_000)
logging.getLogger().addHandler(EventBufferHandler(buffer, [logging.FileHandler("service.log")]))

def log(name):
    for number in range(500):
        logging.warning("%s %d", name, number)

log("main")
"""
ENDS = {
    "success": "",
    "failure": "raise SystemExit('the configuration is wrong')",
    "exception": "1 / 0",
    "forked child": "if os.fork() == 0: log('child')\nelse: os.wait()",
    "multiprocessing": "child = multiprocessing.get_context('fork').Process(target=log, args=['child'])\n"
    "child.start()\nchild.join()",
}


@pytest.mark.slow
@pytest.mark.parametrize("end", ENDS)
def test_every_program_ends_with_all_its_lines(end: str, tmp_path: Path) -> None:
    """However a program or its child ends, it does end, and no line is missing or repeated."""
    run_python("-c", PROGRAM + ENDS[end], check=False, cwd=tmp_path)
    lines = (tmp_path / "service.log").read_text().splitlines()
    names = ["main", "child"] if "child" in ENDS[end] else ["main"]
    lines.sort(key=lambda line: line.startswith("child"))  # a fork does not wait for the remaining lines of its parent
    assert lines == [f"{name} {number}" for name in names for number in range(500)]


BESIDE_A_FILE_HANDLER = """
import atexit, os, sys
atexit.register(lambda: log("after logging.shutdown at exit"))  # called last, because it is registered first

import logging, logging.config, logging.handlers, multiprocessing, queue
from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler, stamp_logs

logger = logging.getLogger("depot")
logger.setLevel(logging.INFO)
records = EventBuffer(100, overflow=os.environ["OVERFLOW"])
buffered = EventBufferHandler(records, [logging.FileHandler("buffered.log")])
handlers = [logging.FileHandler("plain.log"), buffered]
for handler in handlers:
    handler.name = handler.__class__.__name__
    handler.setFormatter(logging.Formatter("%(levelname)s %(message)s"))
    logger.addHandler(handler)

def log(text):
    logger.info(text)
    logger.warning(text)

def configure(**settings):
    logging.config.dictConfig({"version": 1, "disable_existing_loggers": False, **settings})

log("started")
"""
SITUATIONS = {
    "dictConfig": "configure()",
    "dictConfig, twice": "configure(); log('once'); configure()",
    "dictConfig disables the logger": "configure(disable_existing_loggers=True)",
    "dictConfig, incremental": "configure(incremental=True, handlers={n: {'level': 'WARNING'} for n in "
    "('FileHandler', 'EventBufferHandler')})",
    "fileConfig": "open('ini', 'w').write('[loggers]\\nkeys=root\\n[handlers]\\nkeys=\\n[formatters]\\nkeys=\\n"
    "[logger_root]\\nhandlers=')\nlogging.config.fileConfig('ini', disable_existing_loggers=False)",
    "logging.shutdown": "logging.shutdown()",
    "close": "[each.close() for each in handlers]",
    "the program closes the buffer": "records.close()",
    "forked child": "configure()\nif os.fork() == 0: log('child'); sys.exit()\nos.wait()",
    "forked child that calls logging.shutdown": "configure()\nif os.fork() == 0: log('child'); logging.shutdown(); os._exit(0)"
    "\nos.wait()",
    "child of multiprocessing": "configure()\nchild = multiprocessing.get_context('fork').Process(target=log, args=['child'])\n"
    "child.start(); child.join()",
    "logging.shutdown after dictConfig, and a hard end": "configure(); log('last'); logging.shutdown(); os._exit(0)",
    "fork after logging.shutdown": "logging.shutdown()\nif os.fork() == 0: log('child'); sys.exit()\nos.wait()",
    "QueueHandler": "stamp_logs(records.clock); tasks = queue.Queue()\n"
    "logger.handlers[:] = [logging.handlers.QueueHandler(tasks)]\n"
    "listener = logging.handlers.QueueListener(tasks, *handlers); listener.start()\n"
    "configure(); log('queued'); listener.stop(); logger.handlers[:] = handlers",
    # A fork does not wait for the remaining lines of its parent. Without ``flush``, those of the child could come first.
    "forked child of a Celery worker": "from celery import signals\nbuffered.flush()\nif os.fork() == 0: log('child'); "
    "signals.worker_process_shutdown.send(None); os._exit(0)\nos.wait()",
    "uvicorn.run": "import uvicorn\nasync def app(scope, receive, send): pass\nuvicorn.Config(app, port=0).load()",
}


@pytest.mark.slow
@pytest.mark.parametrize("overflow", ["drop_oldest", "block"])
@pytest.mark.parametrize("situation", SITUATIONS)
def test_it_writes_what_a_file_handler_writes(situation: str, overflow: str, tmp_path: Path) -> None:
    """Whatever closes the handlers, also without the knowledge of ``logging``, the same lines follow in both files."""
    if "fork" in situation and not hasattr(os, "fork"):
        pytest.skip("this platform does not fork")
    program = f"{BESIDE_A_FILE_HANDLER}{SITUATIONS[situation]}\nlog('after it')"
    command = ["-W", "ignore:This process", "-c", program]  # is multi-threaded, warns a fork
    ended = run_python(*command, cwd=tmp_path, env=environment(OVERFLOW=overflow))
    plain, buffered = ((tmp_path / name).read_text().splitlines() for name in ("plain.log", "buffered.log"))
    assert (buffered, ended.stderr) == (plain, "")
    assert len(plain) >= 2


FORK_DURING_A_WRITE = """
import io, logging, os, signal, threading
from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler

writing, forking = threading.Event(), threading.Event()
os.register_at_fork(before=forking.set)  # called first, because the last one was registered last

class File(io.FileIO):
    def write(self, data):
        writing.set()
        forking.wait()
        return super().write(data)

stream = io.TextIOWrapper(io.BufferedWriter(File("service.log", "a")))
logging.getLogger().addHandler(EventBufferHandler(EventBuffer(10), [logging.StreamHandler(stream)]))
logging.warning("main")
writing.wait()
if os.fork() == 0:
    signal.alarm(10)
    logging.warning("child")
    logging.shutdown()
    os._exit(0)
os.wait()
"""


@needs_fork
def test_a_fork_during_a_write(tmp_path: Path) -> None:
    """The child can use a stream to which a thread of its parent was writing when the fork began."""
    run_python("-c", FORK_DURING_A_WRITE, cwd=tmp_path)
    assert (tmp_path / "service.log").read_text().splitlines() == ["main", "child"]


FORK_WHILE_CELERY_CONNECTS = """
import logging, os, signal
from celery.signals import worker_process_shutdown
from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler

logging.getLogger().addHandler(EventBufferHandler(EventBuffer(10), [logging.FileHandler("service.log")]))
worker_process_shutdown.lock.acquire()  # A thread holds this lock briefly when it starts a handler.
if os.fork() == 0:
    signal.alarm(60)
    logging.warning("child")
    worker_process_shutdown.send(None)
    os._exit(0)
assert os.wait()[1] == 0, "the child hangs"
"""


@pytest.mark.slow
@needs_fork
def test_a_fork_while_another_thread_starts_a_handler(tmp_path: Path) -> None:
    """The child of a program that uses Celery can log and shut down."""
    run_python("-c", FORK_WHILE_CELERY_CONNECTS, cwd=tmp_path)
    assert (tmp_path / "service.log").read_text().splitlines() == ["child"]


@needs_fork
def test_a_handler_may_fork_or_wait_for_a_fork(logger: logging.Logger, monkeypatch: pytest.MonkeyPatch) -> None:
    """Neither blocks the program: a fork does not wait for its own thread, and for other threads only for a limited time."""
    monkeypatch.setattr(flocktime.integrations.logging._handlers, "_FORK_S", 0.01)
    writing, forked, seen = threading.Event(), threading.Event(), []

    def fork() -> None:
        if (child := os.fork()) == 0:
            os._exit(0)
        assert exit_statuses(child) == [0]

    class Forking(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            fork()
            writing.set()
            forked.wait()
            seen.append(record.getMessage())

    handler = EventBufferHandler(EventBuffer(5), [Forking()])
    logger.addHandler(handler)
    logger.info("1")
    writing.wait()
    Running(fork).result()
    forked.set()
    logger.info("2")
    Running(handler.close).result()
    assert seen == ["1", "2"]


def test_a_handler_may_log(logger: logging.Logger) -> None:
    """The thread that empties a full buffer does not wait for room in it, also with ``overflow="block"``."""
    written = []

    class Chatty(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            if record.getMessage().startswith("order"):
                written.append(record.getMessage())
                logger.info("connected")
                logger.info("sent")

    handler = EventBufferHandler(EventBuffer(2, overflow="block"), [Chatty()])
    logger.addHandler(handler)
    Running(lambda: [logger.info("order %d", number) for number in range(200)]).result()
    Running(handler.close).result()
    assert written == [f"order {number}" for number in range(200)]


def test_a_handler_may_fail(logger: logging.Logger, capsys: pytest.CaptureFixture[str]) -> None:
    """Its exception is reported, and it gets the next record."""
    seen = []

    class Broken(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            seen.append(record.getMessage())
            raise OSError("disk full")

    handler = EventBufferHandler(EventBuffer(2, overflow="block"), [Broken()])
    logger.addHandler(handler)
    for number in range(10):
        logger.info("%d", number)
    handler.close()
    assert seen == [str(number) for number in range(10)]
    assert capsys.readouterr().err.count("disk full") >= 10


@pytest.mark.parametrize("error", [asyncio.CancelledError, SystemExit, KeyboardInterrupt, OSError])
@pytest.mark.parametrize("reported", [True, False])
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_no_exception_of_a_handler_ends_the_writing(
    error: type[BaseException], reported: bool, logger: logging.Logger
) -> None:
    """All records are written, whatever a handler raises, and even if it fails to report that."""
    seen, threads, last = [], [], threading.Event()

    class Failing(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            seen.append(record.getMessage())
            threads.append(threading.current_thread())
            if len(seen) < 10:
                raise error
            last.set()

        def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802
            if not reported:
                raise

    logger.addHandler(EventBufferHandler(EventBuffer(2, overflow="block"), [Failing()]))
    Running(lambda: [logger.info("%d", number) for number in range(10)]).result()
    assert last.wait(TIMEOUT_S)
    assert seen == [str(number) for number in range(10)]
    for ended in set(threads) - {threads[-1]}:  # or its exception would be reported for a later test
        ended.join(TIMEOUT_S)
