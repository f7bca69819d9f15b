"""A running Kafka collector logs a failed authentication, keeps retrying, and leaves the caller's ``error_cb`` working."""

import _thread
from functools import partial
from operator import call
from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError

from flocktime._process import log
from flocktime.stream.kafka._client import member as _member
from tests.addresses import refusing_server
from tests.kafka_fake.collector import MINUTES, cluster_fixture, send  # noqa: F401
from tests.waiting import until

REFUSED = KafkaError(KafkaError._AUTHENTICATION, "SASL authentication error: invalid credentials")
#: The places in ``config`` at which confluent-kafka finds the callback. The nested place takes precedence.
each_place = pytest.mark.parametrize(
    "config_with",
    [
        pytest.param(lambda callback: {"error_cb": callback}, id="top"),
        pytest.param(lambda callback: {"default.topic.config": {"error_cb": callback}}, id="nested"),
        pytest.param(lambda callback: {"default.topic.config": {"error_cb": callback}, "error_cb": id}, id="both"),
    ],
)


@pytest.fixture(name="report_at_each_poll")
def report_at_each_poll_fixture(cluster, monkeypatch):
    """A function that makes the fake client pass an error to its ``error_cb`` during each poll."""
    monkeypatch.setattr(log, "_reported_s", {})
    monkeypatch.setattr(log, "monotonic", lambda: cluster.now)

    def report_at_each_poll(error):
        def consumer(settings):
            merged = settings | settings.get("default.topic.config", {})
            cluster.at_poll = lambda: merged.get("error_cb", id)(error)
            return cluster

        monkeypatch.setattr(_member, "Consumer", consumer)

    return report_at_each_poll


def logged(caplog):
    return [record for record in caplog.records if "authentication with Kafka has failed" in record.getMessage()]


def real_member(config):
    """A member with a real client, whose connections are refused."""
    config = {"bootstrap.servers": refusing_server(), "group.id": "group", "log_level": 0} | config
    return _member.Member(SimpleNamespace(name="topic"), config, on_assign=dict, on_revoke=list)


def test_refused_credentials_are_logged_once_a_minute(cluster, report_at_each_poll, caplog):
    """The line contains the topic, the remedy and the client's reason. The collector keeps running."""
    report_at_each_poll(REFUSED)
    send(cluster, [1])
    assert list(cluster.results(MINUTES, 150))
    assert [(record.name, record.levelname) for record in logged(caplog)] == [("flocktime.stream", "ERROR")] * 3
    message = logged(caplog)[0].getMessage()
    assert message.startswith("topic: ")
    assert "correct the sasl settings in config, and restart" in message
    assert message.endswith(REFUSED.str())


@each_place
@pytest.mark.parametrize(
    ("error", "lines"), [(REFUSED, 1), (KafkaError(KafkaError._TRANSPORT), 0)], ids=["refused", "other"]
)
def test_the_callback_receives_each_error(cluster, report_at_each_poll, caplog, config_with, error, lines):
    """The limit on log lines does not apply to the callback, and other errors are not logged."""
    received = []
    cluster.config |= config_with(lambda error: received.append(error))  # A built-in function would get no log line.
    report_at_each_poll(error)
    list(cluster.results(MINUTES, 1))
    assert received == [error] * 7  # There is a poll every 0.15 s.
    assert len(logged(caplog)) == lines


@each_place
def test_an_exception_of_the_callback_is_raised_by_the_poll(config_with):
    """Programs use this to end a collector at the first error."""
    problems = [SystemExit("no broker")]

    def give_up(_):
        if problems:
            raise problems.pop()

    member = real_member(config_with(give_up))
    member.join()
    with pytest.raises(SystemExit, match="no broker"):
        until(lambda: member.poll(1, 0.01) or not problems)
    member.close()


@pytest.mark.parametrize("config", [{}, {"error_cb": [].append}, {"error_cb": partial([].insert, 0)}])
def test_ctrl_c_during_an_outage_stays_a_keyboard_interrupt(config):
    """If the signal's handler runs inside ``error_cb``, confluent-kafka raises ``SystemError`` instead."""
    member = real_member(config)
    member.join()
    # No Python code runs between these two calls, so the signal is still pending when the client reports the refused connection.
    calls = [_thread.interrupt_main, partial(member._consumer.consume, 1, 0.5)]
    with pytest.raises(KeyboardInterrupt):
        list(map(call, calls))
    member.close()


@pytest.mark.parametrize("callback", [None, "print"])
def test_a_callback_that_cannot_be_called_is_refused(callback):
    """The mistake shows at the start, and not at the first outage."""
    with pytest.raises(TypeError, match="error_cb"):
        real_member({"error_cb": callback})


def test_nested_settings_apply_unless_results_needs_its_own():
    """With a nested ``auto.offset.reset``, the client would skip deleted messages silently."""
    nested = {"auto.offset.reset": "earliest", "enable.auto.commit": False, "consume.callback.max.messages": 7}
    config = {"default.topic.config": nested}
    settings = _member.consumer_settings(config)
    assert [settings[name] for name in nested] == ["error", True, 7]
    assert "default.topic.config" not in settings
    assert config == {"default.topic.config": nested}
