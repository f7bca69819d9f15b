"""The variables of ``instrument``. No test here starts a member."""

from __future__ import annotations

import sys

import pytest

from flocktime import CompiledBackendRequired, PageError
from flocktime.flock import InvalidKey, new_key
from flocktime.integrations._instrument import environment, variables
from flocktime.integrations._instrument.environment import clock_from_environment
from tests.addresses import silent_peer

KEY = new_key(7)
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")


@pytest.fixture(autouse=True)
def _variables(monkeypatch):
    for name in ("PAGE", "LISTEN", "WAIT"):
        monkeypatch.delenv(f"FLOCKTIME_{name}", raising=False)
    monkeypatch.setenv("FLOCKTIME_PEERS", silent_peer())
    monkeypatch.setenv("FLOCKTIME_KEY", KEY)
    monkeypatch.delattr(environment, "Candidate")


def test_no_peers(monkeypatch):
    """An empty variable counts as unset, and a key alone changes nothing."""
    monkeypatch.setenv("FLOCKTIME_PEERS", " ")
    clock, phrase = clock_from_environment()
    assert (clock.page, phrase) == (None, "an in-memory clock")


@pytest.mark.parametrize(
    ("text", "peers"),
    [
        ("clocks.internal", ("clocks.internal:7700",)),
        ("a_1:1, 10.0.0.7,b.", ("a_1:1", "10.0.0.7:7700", "b.:7700")),
        ("fd00::7,[::1],[::1]:9,fe80::1%lo", ("[fd00::7]:7700", "[::1]:7700", "[::1]:9", "[fe80::1%lo]:7700")),
    ],
)
def test_peers(monkeypatch, text, peers):
    """Ports and brackets are optional, and the member listens on the first peer's port."""
    monkeypatch.setenv("FLOCKTIME_PEERS", text)
    found = variables.read_membership()
    assert found.peers == peers
    assert found.listen.rpartition(":")[2] == peers[0].rpartition(":")[2]
    assert KEY not in repr(found)


def test_a_host_without_ipv6(monkeypatch):
    """The member then listens on IPv4."""
    monkeypatch.setattr(variables, "_bind_error", lambda _: OSError())
    assert variables.read_membership().listen.startswith("0.0.0.0:")


WRONG = {
    "FLOCKTIME_PEERS": ["a:0", "a:65536", "a:", "udp://a:1", "7700", "[a]:1", "[::1", "a;b", "224.0.0.1", "a..b"],
    "FLOCKTIME_LISTEN": ["7700", "127.0.0.1:0", "a b"],
    "FLOCKTIME_WAIT": ["10s", "-1", "nan", "inf"],
}


@pytest.mark.parametrize(("name", "value"), [(name, value) for name in WRONG for value in WRONG[name]])
def test_a_wrong_value(monkeypatch, name, value):
    """The error contains the variable, the value and a remedy."""
    monkeypatch.setenv(name, value)
    with pytest.raises(ValueError, match=f"{name}.* Use ") as caught:
        clock_from_environment()
    assert repr(value) in str(caught.value)


@pytest.mark.parametrize("value", ["", KEY[2:], f"{KEY}!", f"{KEY},{KEY}"], ids=["none", "no id", "damaged", "twice"])
def test_a_wrong_key(monkeypatch, value):
    """The error contains the variable and the remedy, but not the secret."""
    monkeypatch.setenv("FLOCKTIME_KEY", value)
    with pytest.raises(InvalidKey, match=r"FLOCKTIME_KEY.*flocktime key new") as caught:
        clock_from_environment()
    assert KEY[2:] not in str(caught.value)


@pytest.mark.parametrize("name", WRONG)
def test_a_key_in_another_variable(monkeypatch, name):
    """The secret stays out of the error."""
    monkeypatch.setenv(name, KEY)
    with pytest.raises(ValueError, match=name) as caught:
        clock_from_environment()
    assert KEY[2:] not in str(caught.value)


@on_linux
def test_only_a_page(monkeypatch, tmp_path):
    """Without peers, the host page is opened and nothing else. An error names the variable."""
    monkeypatch.delenv("FLOCKTIME_PEERS")
    monkeypatch.setenv("FLOCKTIME_PAGE", str(tmp_path / "page"))
    assert clock_from_environment()[1] == f"the host page {tmp_path / 'page'}"
    assert [path.name for path in tmp_path.iterdir()] == ["page"]
    monkeypatch.setenv("FLOCKTIME_PAGE", str(tmp_path / "missing" / "page"))
    with pytest.raises(PageError, match=r"FLOCKTIME_PAGE=.*missing"):
        clock_from_environment()


@pytest.mark.parametrize("name", ["missing/folder", "open"])
def test_no_default_page(monkeypatch, tmp_path, name):
    """Without a private directory in memory, or with the pure backend, the process must not follow its OS clock silently."""
    (tmp_path / "open").mkdir()
    (tmp_path / "open").chmod(0o777)
    monkeypatch.setattr(environment, "default_folder", lambda: tmp_path / name)
    with pytest.raises((PageError, CompiledBackendRequired), match="^FLOCKTIME_PEERS needs"):
        clock_from_environment()
