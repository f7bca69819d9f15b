"""Each alert rule fires in its situation, and none fires for a healthy flock. The metrics come from real members."""

# pytest: slow

import re
from contextlib import ExitStack

import pytest

from flocktime import Clock, DriftError, Flock
from flocktime.flock import new_key
from tests.addresses import reserved_port, silent_peer
from tests.backends import needs_compiled_backend
from tests.flock.flocks import HOUR_S, KEY, ROUND_S, flocks, introduce, off_by, status_with
from tests.flock.virtual_time import skewed, virtual_time_fixture  # noqa: F401
from tests.integrations.alerting import DOWN, LONG_MINUTES, RULES, alerts, get, lasting, needs_promtool, parse, scrape
from tests.interpreters import Python, environment, run_python
from tests.repository import ROOT
from tests.waiting import until

pytestmark = [needs_compiled_backend, needs_promtool, pytest.mark.processes]

GOOD_PEERS = 'flocktime_peers{verdict="good"}'
SYNCHRONISED = 'flocktime_state{state="synchronised"}'
UNKNOWN_KEYS = 'flocktime_packets_total{result="unknown_key"}'


@pytest.fixture
def start():
    """A function that starts a member, which is closed after the test."""
    with ExitStack() as stack:

        def start_member(name, peers=(), **options):
            addresses = [peer.address for peer in peers]
            member = Flock("127.0.0.1:0", addresses, name=name, round=ROUND_S, anchor=False, **{"key": KEY, **options})
            return stack.enter_context(member)

        yield start_member


@pytest.fixture
def members():
    """A healthy flock of three."""
    with flocks(3, key=KEY) as started:
        for member in started:
            settled(member)
        yield started


def scrape_with(subject, condition):
    """Wait for a scrape that fulfils a condition. A later scrape may differ, because peers fall silent on a busy machine."""
    return until(lambda: found if condition(found := scrape(subject)) else None, pause_s=ROUND_S)


def is_settled(found):
    return found[SYNCHRONISED] and found[GOOD_PEERS] >= 2


def settled(member):
    return scrape_with(member, is_settled)


def test_the_manual_explains_each_alert():
    """The table of the manual lists exactly the alerts of the rule file."""
    page = (ROOT / "docs/operations/monitoring.md").read_text(encoding="utf-8")
    table = page.partition("\n## Alert rules\n")[2].partition("\n## ")[0]
    assert re.findall(r"(?m)^\| `(\w+)` \|", table) == re.findall(r"alert: (\w+)", RULES.read_text(encoding="utf-8"))


@pytest.mark.usefixtures("virtual_time")
def test_healthy_hosts(members, start, tmp_path):
    """No alert fires for members, a monitor, host pages with and without a flock, or a plain clock."""
    scrapes = [settled(member) for member in members]
    monitor = start("monitor", members, steer=False)
    start("publisher", members, page=tmp_path / "followed")
    follower = Clock.open(tmp_path / "followed")
    scrapes.append(scrape_with(monitor, lambda found: found[GOOD_PEERS] == 3))
    scrapes.append(scrape_with(follower, lambda found: found['flocktime_page_discipline{discipline="synchronised"}']))
    assert alerts(lasting(*scrapes, scrape(Clock.open(tmp_path / "page")), scrape(Clock()))) == set()


@pytest.mark.usefixtures("virtual_time")
def test_a_rolling_update(members, start):
    """No alert fires while each member in turn is down for two minutes and alone for one, or afterwards."""
    minutes = [[settled(member) for member in members]]
    for number in range(3):
        members.pop(number).close()
        gap = [scrape_with(member, lambda found: found[GOOD_PEERS] < 2) for member in members]
        gap.insert(number, DOWN)
        minutes += [gap, gap]
        members.insert(number, start(f"successor-{number}"))
        minutes.append([scrape(member) for member in members])
        introduce(members)
        minutes.append([settled(member) for member in members])
    assert alerts(minutes + lasting(*minutes[-1])) == set()


def test_a_taken_port(tmp_path):
    """An embedded member that cannot bind its port causes ``NotSynchronised``."""
    program = """
from prometheus_client import generate_latest
from flocktime import instrument
from flocktime.integrations.prometheus import FlocktimeCollector
from tests.waiting import until

collector = FlocktimeCollector(instrument())
print(until(lambda: '{state="failed"} 1.0' in (text := generate_latest(collector).decode()) and text))
"""
    variables = environment(
        FLOCKTIME_LISTEN=silent_peer(0),
        FLOCKTIME_PEERS=silent_peer(1),
        FLOCKTIME_PAGE=str(tmp_path / "page"),
        FLOCKTIME_KEY=KEY,
        FLOCKTIME_WAIT="0",
    )
    found = parse(run_python("-c", program, env=variables).stdout)
    assert alerts(lasting(found)) == {"NotSynchronised", "TooFewPeers"}


def test_a_killed_node(members, tmp_path):
    """The node's target causes ``MemberDown``, and a service on its host page causes ``NotSynchronised``."""
    port = reserved_port()
    page = tmp_path / "page"
    arguments = ["--listen=127.0.0.1:0", f"--status={port}", f"--page={page}", f"--round={ROUND_S}", "--key-env=KEY"]
    arguments += [f"--peer={member.address}" for member in members]

    def scrape_settled_node():
        found = parse(get(("127.0.0.1", port), "/metrics"))
        return is_settled(found) and found

    with Python("-m", "flocktime", "node", *arguments, env=environment(KEY=KEY)) as node:
        before = until(scrape_settled_node, pause_s=ROUND_S, ignoring=[ConnectionError])
        service = Clock.open(page)
        until(lambda: service.page.discipline == "synchronised")
        node.kill()
    assert alerts([[before], *lasting(DOWN)]) == {"MemberDown"}
    until(lambda: service.page.discipline in ("stale", "detached"))
    assert alerts(lasting(scrape(service))) == {"NotSynchronised"}


def test_a_target_that_has_never_answered():
    """An unreachable node causes ``MemberDown``, but the unrelated targets of the same Prometheus do not."""
    assert alerts(lasting(DOWN), job="flocktime") == {"MemberDown"}
    assert alerts(lasting(DOWN), job="database") == set()


@pytest.mark.usefixtures("virtual_time")
def test_one_of_three_is_closed(members):
    """The closed member causes ``NotSynchronised``. Even if its target is gone, each peer causes ``TooFewPeers``."""
    closed = members.pop()
    closed.close()
    until(lambda: closed.state == "stopped")
    assert "NotSynchronised" in alerts(lasting(scrape(closed)))
    for member in members:
        found = scrape_with(member, lambda found: found[SYNCHRONISED] and found[GOOD_PEERS] == 1)
        assert alerts(lasting(found)) == {"TooFewPeers"}


@pytest.mark.usefixtures("virtual_time")
def test_a_wrong_key(members, start):
    """A member with a wrong key causes ``MemberAlone``. A monitor never has that state, but causes ``TooFewPeers``."""
    member = start("stranger", members, key=new_key())
    monitor = start("monitor", members, key=new_key(), steer=False)
    status_with(monitor, lambda status: status.round > 20)
    assert alerts(lasting(scrape(member))) == {"MemberAlone", "TooFewPeers"}
    assert alerts(lasting(scrape(monitor))) == {"TooFewPeers"}


@pytest.mark.usefixtures("virtual_time")
def test_only_monitors():
    """Monitors that hear each other, but no voter, cause ``TooFewPeers``."""
    with flocks(3, steer=False) as monitors:
        status_with(monitors[0], lambda status: status.round > 30 and status.peers_heard == 2)
        assert alerts(lasting(*map(scrape, monitors))) == {"TooFewPeers"}


@pytest.mark.usefixtures("virtual_time")
def test_two_keys(members):
    """If two keys divide six members, each half looks healthy, but causes ``KeysDiffer``. A brief mismatch does not."""
    with flocks(3, key=new_key()) as others:
        found = settled(members[0])
        minutes = [[found]]
        introduce(members + others)
        for _ in range(LONG_MINUTES):
            scrape_with(members[0], lambda later, earlier=found: later[UNKNOWN_KEYS] > earlier[UNKNOWN_KEYS])
            found = settled(members[0])
            minutes.append([found])
    assert alerts(minutes) == {"KeysDiffer"}
    assert alerts(minutes[:3] + lasting(*minutes[3])) == set()


@pytest.mark.usefixtures("virtual_time")
def test_a_wrong_clock(start):
    """If one of three OS clocks jumps, its host causes ``WrongClock``, and the healthy hosts cause no alert."""
    source = skewed()
    wrong = start("wrong", source=source)
    healthy = [start("first"), start("second")]
    introduce([wrong, *healthy])
    for member in [wrong, *healthy]:
        settled(member)
    source.set_wall(HOUR_S)
    found = scrape_with(wrong, lambda found: is_settled(found) and found["flocktime_suspects_itself"])
    assert alerts(lasting(found)) == {"WrongClock"}

    def has_noticed(found):
        return found[SYNCHRONISED] and found[GOOD_PEERS] == found['flocktime_peers{verdict="wrong"}'] == 1

    assert alerts(lasting(*(scrape_with(member, has_noticed) for member in healthy))) == set()


@pytest.mark.usefixtures("virtual_time")
def test_a_split(start):
    """Two members that start an hour apart cause ``FlockSplit``."""
    pair = [start("right"), start("ahead", source=skewed(HOUR_S))]
    introduce(pair)
    found = scrape_with(pair[0], lambda found: found["flocktime_split_seconds"])
    assert "FlockSplit" in alerts(lasting(found))


@pytest.mark.parametrize("offset_s", [-HOUR_S, HOUR_S])
@pytest.mark.usefixtures("virtual_time")
def test_a_distant_flock(offset_s):
    """A flock that is behind or ahead of its OS clocks causes ``FlockFarFromRealTime``."""
    with off_by(offset_s) as members:
        found = scrape_with(members[0], lambda found: abs(found.get("flocktime_reference_offset_seconds", 0)) > 60)
    assert "FlockFarFromRealTime" in alerts(lasting(found))


def test_an_accepted_wrong_time():
    """A clock that has adopted a timestamp from the future causes ``TimestampsFromTheFuture``."""
    clock = Clock(on_drift="adopt")
    clock.update(Clock(source=skewed(HOUR_S)).now())
    assert alerts(lasting(scrape(clock))) == {"TimestampsFromTheFuture"}


def test_rejected_timestamps():
    """A clock that rejects a timestamp each minute causes ``TimestampsRefused``. Past rejections do not."""
    clock = Clock()
    sender = Clock(source=skewed(HOUR_S))
    minutes = []
    for _ in range(LONG_MINUTES):
        with pytest.raises(DriftError):
            clock.update(sender.now())
        minutes.append([scrape(clock)])
    assert alerts(minutes) == {"TimestampsRefused"}
    assert alerts(lasting(scrape(clock))) == set()
