"""Arguments of ``Flock``: invalid ones are refused with a message that names them, and nothing is left running."""

from __future__ import annotations

import threading
from datetime import timedelta
from typing import Any

import pytest

from flocktime import FlockError, HeaderError, InvalidKey, InvalidTimestamp, Timestamp
from flocktime.flock import Flock, new_key
from flocktime.flock._arguments import anchor_ns
from flocktime.testing import ManualSource
from tests.stamps import NOW_US

HERE = "127.0.0.1:0"
SECRET = "A" * 22  # sixteen bytes of zero


@pytest.mark.parametrize(
    ("given", "error", "message"),
    [
        ({"peers": ["nowhere"]}, ValueError, "nowhere"),
        ({"peers": ["host:port"]}, ValueError, "host:port"),
        ({"peers": ["host:65536"]}, ValueError, "65536"),
        ({"peers": ["host:1"] * 257}, ValueError, "257 names among the peers, and at most 256"),
        ({"peers": ["10.0.0.1:1"] * 4097}, ValueError, "4097 peers, and at most 4096"),
        ({"peers": ["http://host:1"]}, ValueError, "not URLs, got 'http://host:1'"),
        ({"listen": "udp://0.0.0.0:1"}, ValueError, "not URLs, got 'udp://0.0.0.0:1'"),
        ({"peers": "host:1"}, TypeError, "not a single one"),
        ({"peers": [1]}, TypeError, "not int"),
        ({"peer": ["host:1"]}, TypeError, "unexpected keyword argument 'peer'. Did you mean 'peers'"),
        ({"peers": lambda: 1 // 0}, ValueError, "ZeroDivisionError"),
        ({"peers": lambda: "host:1"}, ValueError, "not a single one"),
        ({"peers": lambda: ["nowhere"]}, ValueError, "nowhere"),
        (
            {"listen": "nowhere"},
            FlockError,
            'cannot listen on "nowhere": invalid socket address; the form is HOST:PORT',
        ),
        ({"listen": "127.0.0.1:65536"}, FlockError, "65536"),
        ({"listen": 7700}, TypeError, "listen must be a str, not int"),
        ({"listen": "\udcff:0"}, ValueError, r"listen must be valid Unicode text, got '\udcff:0'"),
        ({"peers": ["\udcff:1"]}, ValueError, r"an address among the peers must be valid Unicode text"),
        ({"listen": None, "peers": ["127.0.0.1:5"]}, ValueError, "peers cannot be given without listen"),
        ({"listen": None, "peers": lambda: []}, ValueError, "peers cannot be given without listen"),
        ({"name": 7}, TypeError, "not int"),
        ({"name": ""}, ValueError, "name must not be empty, got ''"),
        ({"name": "\udcff"}, ValueError, r"name must be valid Unicode text, got '\udcff'"),
        ({"until_ready": "wait"}, ValueError, "'wait'"),
        ({"anchor": 1.5}, ValueError, "1.5"),
        ({"anchor": float("nan")}, ValueError, "nan"),
        ({"anchor": timedelta(seconds=2)}, ValueError, "anchor must be from 0 to 1 seconds, got 2.0"),
        ({"anchor": "always"}, TypeError, "anchor must be a number of seconds or a timedelta, not str"),
        ({"max_drift": 0.0}, ValueError, "from 0.001 to 86400 seconds"),
        ({"max_drift": timedelta(days=2)}, ValueError, "172800"),
        ({"max_drift": None}, TypeError, "max_drift must be a number of seconds or a timedelta, not NoneType"),
        ({"max_drift": True}, TypeError, "bool"),
        ({"round": 0}, ValueError, "from 0.001 to 3600 seconds"),
        ({"round": float("nan")}, ValueError, "nan"),
        ({"round": "1"}, TypeError, "str"),
        ({"resolve_every": 0.0}, ValueError, "from 0.01 to 86400 seconds"),
        ({"fanout": -1}, ValueError, "from 0 to 256"),
        ({"fanout": 257}, ValueError, "from 0 to 256"),
        ({"fanout": 1.5}, TypeError, "float"),
        ({"source": 7}, TypeError, "source must be None or a SkewedSource, not int"),
        ({"source": ManualSource()}, TypeError, "source must be None or a SkewedSource, not ManualSource"),
        ({"page": 5}, TypeError, "page must be a path, not int"),
        ({"page": b"x"}, TypeError, "page must be a path, not bytes"),
        ({"page": ""}, ValueError, "page must not be empty, got ''"),
        ({"page": "a\0b"}, ValueError, "page must not have a NUL in it"),
        ({"page": "page", "steer": False}, ValueError, "steer=False cannot be given with a page"),
        ({"node": -1}, InvalidTimestamp, "-1"),
        ({"on_drift": "panic"}, ValueError, "panic"),
        ({"key": []}, InvalidKey, "key=False"),
        ({"key": 7}, TypeError, "key must be a str 'ID:SECRET' or a list of them, not int"),
        ({"key": f"7:{SECRET}".encode()}, TypeError, "not bytes"),
        ({"key": [f"7:{SECRET}".encode()]}, InvalidKey, "key 1 must be a str 'ID:SECRET', not bytes"),
        ({"key": "secret"}, InvalidKey, "ID:SECRET"),
        ({"key": f"0:{SECRET}"}, InvalidKey, "from 1 to 65535"),
        ({"key": f"07:{SECRET}"}, InvalidKey, "ID:SECRET"),
        ({"key": "7:AAAA"}, InvalidKey, "got 3"),
        ({"key": "7:####"}, InvalidKey, "base64url"),
        ({"key": [f"7:{SECRET}", f"7:{SECRET}"]}, InvalidKey, "twice"),
        ({"key": [f"{number}:{SECRET}" for number in range(1, 18)]}, InvalidKey, "17"),
    ],
)
def test_invalid_arguments_are_refused(given: dict[str, Any], error: type[Exception], message: str) -> None:
    """The message names the argument and the value; no thread is left running."""
    threads = set(threading.enumerate())
    with pytest.raises(error) as refusal:
        Flock(**{"listen": HERE, **given})
    assert message in str(refusal.value)
    assert not [each.name for each in set(threading.enumerate()) - threads if each.name.startswith("flocktime")]


def test_messages_never_contain_a_secret() -> None:
    """The message about an invalid key does not contain any of its secret."""
    for key in (f"0:{'B' * 43}", f"7:{'B' * 43}=", f"{'B' * 43}", f"7:{'B' * 10}"):
        with pytest.raises(InvalidKey) as refusal:
            Flock(key=key)
        assert "BBBB" not in str(refusal.value)


@pytest.mark.parametrize("ending", ["\n", "\r\n"])
def test_a_key_from_a_file(ending: str) -> None:
    """The newline that ``flocktime key new`` prints is no part of the secret."""
    key = new_key()
    with Flock(key=key + ending, name="one") as one, Flock(key=key, name="other") as other:
        timestamp, _ = other.accept_header(one.header("other"))  # raises if the secrets differ
        assert timestamp.node == one.clock.node


def test_an_address_in_use() -> None:
    """A second member on the same address is refused with a message that names it; the first one continues."""
    with Flock(HERE) as first:
        with pytest.raises(FlockError, match=f"cannot listen on {first.address}.*page="):
            Flock(first.address)
        assert first.status().io["listening"]


def test_new_keys() -> None:
    """New keys are valid, differ and have the given id; an id out of range is refused."""
    assert new_key(65535).startswith("65535:")
    assert new_key(1) != new_key(1)
    with Flock(key=(new_key(1), new_key(2))) as flock:
        assert flock.state == "alone"
    for wrong in (0, 65536, True, "1"):
        with pytest.raises(InvalidKey, match="from 1 to 65535"):
            new_key(wrong)  # type: ignore[arg-type]


def test_the_units_of_an_anchor() -> None:
    """Seconds and ``timedelta`` mean the same; ``True`` means a millisecond."""
    assert anchor_ns(timedelta(milliseconds=5)) == anchor_ns(0.005) == 5_000_000
    assert anchor_ns(True) == 1_000_000
    with Flock(HERE, anchor=timedelta(milliseconds=5)) as flock:
        assert flock.state in ("alone", "joining")


def test_callable_peers_that_fail_at_first() -> None:
    """The constructor raises, with the exception of the callable as the cause."""
    raised = LookupError("no registry")

    def find() -> list[str]:
        raise raised

    with pytest.raises(ValueError, match="LookupError: no registry") as refusal:
        Flock(HERE, find)
    assert refusal.value.__cause__ is raised


def test_last_and_epoch() -> None:
    """``last`` and ``epoch`` are passed to the clock: its timestamps continue above them."""
    last = Timestamp(NOW_US, 7, node=1, epoch=3)
    with Flock(HERE, last=last) as flock:
        assert flock.clock.now() > last
        assert flock.status().epoch == 3
    with Flock(HERE, epoch=5) as flock:
        assert flock.clock.now().epoch == 5
        assert flock.metrics()["flocktime_epoch"] == 5.0


def test_flock_headers_may_not_have_lone_surrogates() -> None:
    """A header with one is malformed, and a receiver's name with one is refused."""
    with Flock() as flock:
        for call in (flock.receive, flock.reply):
            with pytest.raises(HeaderError, match="it is not a packet of a flock"):
                call("\udfff")
        with pytest.raises(ValueError, match="to must be valid Unicode text"):
            flock.header("\udfff")


@pytest.mark.parametrize(
    ("anchor", "bound_ns", "warnings"),
    [
        (0, 0, ["anchor=0 trusts this OS clock as exact UTC. To distrust it, pass False"]),
        (1, 10**9, ["anchor=1 is an error bound of 1 s, which is too wide. For an anchor, pass True"]),
        (0.0, 0, []),
        (timedelta(0), 0, []),
        (0.99, 990_000_000, []),
        (True, 1_000_000, []),
        (False, -1, []),
        (None, None, []),
    ],
)
def test_an_anchor_that_looks_like_a_flag_is_logged(anchor, bound_ns, warnings, caplog):
    """0 and 1 remain error bounds, but cause a warning, because they do the opposite of ``False`` and ``True``."""
    assert anchor_ns(anchor) == bound_ns
    assert [text for text in caplog.messages if text.startswith("anchor=")] == warnings


@pytest.mark.parametrize("value", ["false", "true", "1", "", None])
def test_a_flag_that_was_not_converted_is_logged(value, caplog):
    """Text and ``None`` keep their truth value, and a warning states that value."""
    with Flock(HERE, steer=value, auto_step=value) as flock:
        assert flock._steer is bool(value)
    for name in ("steer", "auto_step"):
        assert caplog.messages.count(f"{name}={value!r} counts as {bool(value)}. Pass True or False") == 1


@pytest.mark.parametrize("value", [0, 1, False, True])
def test_a_flag_may_be_a_number(value, caplog):
    """0 and 1 work like ``False`` and ``True``, without a warning."""
    with Flock(HERE, steer=value, auto_step=value) as flock:
        assert flock._steer is bool(value)
    assert "counts as" not in caplog.text
