"""The warnings about listed peers that a member does not reach."""

import json
import sys
from dataclasses import replace

import pytest

from flocktime._process.monotonic import monotonic
from flocktime.cli.main import main
from flocktime.flock._page_files import Report, write_report
from flocktime.flock._parsing import parse_status
from flocktime.flock._problems import LogSchedule, problems
from tests.cli.statuses import ALONE, PEER

GOOD = tuple(replace(PEER, name=f"10.0.0.{n}:7700", verdict="good", origin=n, offset_us=0.0) for n in (2, 3))
SILENT = replace(PEER, name="10.0.0.9:7700", node=None, verdict="silent", offset_us=None, silent_rounds=500)
NAMES = ({"name": "old-db:7700", "addresses": [SILENT.name]},)


def member(unanswered_rounds, others=GOOD, address="0.0.0.0:7700", names=NAMES):
    peers = (*others, replace(SILENT, unanswered_rounds=unanswered_rounds))
    return replace(ALONE, state="synchronised", round=500, peers=peers, address=address, names=names)


def test_a_silent_address_is_logged_once():
    """The warning waits for 120 rounds of requests, and contains the host name, the cost and the remedy."""
    schedule = LogSchedule()
    ((rounds, text),) = [(rounds, text) for rounds in range(300) for text in schedule.due(member(rounds), rounds)]
    assert rounds == 120
    assert "10.0.0.9:7700 (old-db:7700). Each counts as a member that is down" in text
    assert "Remove an address" in text


@pytest.mark.parametrize(
    ("errors", "is_listening", "hours"),
    [([1] * 8, True, [0]), ([1, 2, 2, 2, 2, 2, 2, 3], True, [0, 1, 3.5]), ([1] * 8, False, [0, 1, 2, 3])],
)
def test_a_network_error_is_logged_again_only_if_it_recurs(errors, is_listening, hours):
    """The list has the number of errors after each half hour. A socket that stays closed is a lasting problem."""
    schedule, logged = LogSchedule(), []
    for index, count in enumerate(errors):
        io = {"last_error": "send: refused", "send_errors": count, "listening": is_listening}
        logged += [index / 2 for _ in schedule.due(replace(member(0), io=io), 1800 * index)]
    assert logged == hours


@pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")
def test_the_status_of_a_host_page_shows_a_silent_address(tmp_path, capsys):
    """An embedded member's report contains the address, and the exit code stays 0."""
    write_report(tmp_path / "page", Report(member(120), monotonic(), 0.0))
    assert main(["status", str(tmp_path / "page")]) == 0
    assert "(old-db:7700)" in capsys.readouterr().out


def test_the_status_of_an_earlier_version_has_no_silent_address():
    """Such a member does not count unanswered requests."""
    data = json.loads(json.dumps(member(120).as_dict()))
    for peer in data["peers"]:
        del peer["unanswered_rounds"]
    assert problems(parse_status(data)) == {}


@pytest.mark.parametrize("name", [{}, {"addresses": 3}, {"name": [], "addresses": [[]]}])
def test_malformed_names_do_not_hide_the_warning(name):
    """A status may come from any server."""
    assert SILENT.name in str(problems(member(120, names=(name,))))


def test_a_hidden_third_host_is_named():
    """Two members that list a third are not advised to run more members."""
    (text,) = problems(member(59, others=GOOD[:1])).values()
    assert "no reply from 10.0.0.9:7700" in text


@pytest.mark.parametrize(
    ("address", "keys"), [("127.0.1.1:7700", ["loopback"]), ("[::1]:7700", ["loopback"]), ("10.0.0.1:7700", [])]
)
def test_a_loopback_socket_is_named(address, keys):
    """The socket is blamed only for silent peers that are not on loopback themselves."""
    status = member(1, address=address)
    assert list(problems(status)) == keys
    assert not problems(replace(status, peers=(*GOOD, replace(status.peers[-1], name="127.0.0.1:7701"))))


@pytest.mark.parametrize(
    ("address", "resolved", "peers", "is_reported"),
    [
        ("0.0.0.0:1", [], (), True),
        ("0.0.0.0:1", ["[fd00::2]:1"], GOOD, True),
        ("[fd00::1]:1", ["10.0.0.2:1"], (), True),
        ("0.0.0.0:1", ["10.0.0.1:1", "[fd00::1]:1"], (), False),
        (None, [], (), False),
    ],
)
def test_the_wrong_ip_version_is_named(address, resolved, peers, is_reported):
    """A name with addresses of both versions is no problem."""
    names = ({"name": "clocks:1", "addresses": resolved},)
    status = replace(ALONE, address=address, names=names, peers=peers, io={"unsupported_peers": 1})
    assert ("family" in problems(status)) == is_reported
