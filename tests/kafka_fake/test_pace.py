"""The size of the steps in which a Kafka collector passes its panes to a sink. All times are simulated."""

from itertools import product

import pytest

from flocktime.stream.kafka._pace import MOST, Pace
from tests.stream.sinks import FormerPace, Sink, calls_of, panes_per_s

#: The default of ``max.poll.interval.ms`` in seconds, and a short one.
DEFAULT_S, SHORT_S = 300, 6


def paced(sink, seconds, poll_interval_s=DEFAULT_S):
    return calls_of(Pace(poll_interval_s / 3), sink, seconds)


@pytest.mark.parametrize(
    ("fixed_s", "poll_interval_s"),
    [
        *product([0.01, 0.1, 0.2, 0.25, 0.3, 0.45, 0.5, 0.6, 5, 45, 60, 90], [DEFAULT_S]),
        *product([0.3, 0.9, 1.2, 1.7], [SHORT_S]),
    ],
)
def test_a_fixed_cost_gets_large_calls(fixed_s, poll_interval_s):
    """Whatever the cost is, the calls soon have the greatest size."""
    calls = paced(Sink(fixed_s, per_pane_s=1e-7), 100 * fixed_s, poll_interval_s)
    assert MOST in [call.panes for call in calls[:25]]
    assert sum(call.panes == MOST for call in calls[25:]) >= 0.9 * len(calls[25:])


@pytest.mark.parametrize("per_pane_s", [0.002, 0.01, 0.05, 0.2])
def test_slow_panes_get_short_calls(per_pane_s):
    """A stop is noticed soon, because the time of a single pane does not count as a fixed cost."""
    assert max(call.seconds for call in paced(Sink(per_pane_s=per_pane_s), 600)[1:]) <= 0.5


@pytest.mark.parametrize("stalled_call", range(1, 8))
def test_one_stall_soon_has_no_effect(stalled_call):
    """That holds even if the stall hits the call that measures the fixed cost."""
    pace = Pace(DEFAULT_S / 3)
    for number in range(stalled_call + 20):
        pace.took(0.01 * pace.size + (30 if number == stalled_call else 0), pace.size)
    assert 0.01 * pace.size <= 0.5


@pytest.mark.parametrize(("per_pane_s", "slow_minute_s"), [(0.01, 1), (0.01, 5), (0.01, 10), (0.0005, 5)])
def test_calls_become_short_again_after_a_slow_minute(per_pane_s, slow_minute_s):
    """That also holds if the calls have reached their greatest size."""
    calls = paced(Sink(per_pane_s=per_pane_s, slow_minute_s=slow_minute_s), 600)
    assert max(call.seconds for call in calls if call.at < 100) > 2
    assert max(call.seconds for call in calls if call.at > 300) <= 0.5


@pytest.mark.parametrize(("fixed_s", "per_pane_s"), list(product([0, 0.3, 0.9, 1.5], [1e-4, 0.01])))
def test_a_steady_sink_stays_within_a_third_of_the_poll_interval(fixed_s, per_pane_s):
    """Only the first call, whose size is a guess, may take longer."""
    calls = paced(Sink(fixed_s, per_pane_s), 600, SHORT_S)
    assert max(call.seconds for call in calls[1:]) <= SHORT_S / 3


UNEVEN = [
    {},
    {"fixed_sigma": 0.75},
    {"sigma": 0.3},
    {"sigma": 0.75},
    {"stall_chance": 0.05, "stall_s": 2},
    {"stall_chance": 0.05, "stall_s": 20},
    {"stall_chance": 0.002, "stall_s": 30},
    {"slow_minute_s": 5},
]


@pytest.mark.slow
@pytest.mark.parametrize("poll_interval_s", [DEFAULT_S, SHORT_S])
def test_no_sink_is_worse_off_than_with_the_former_rule(poll_interval_s):
    """Each shape keeps nine tenths of its throughput, and all shapes together overrun the poll interval no more often.

    Overruns are rare events, so their number in a single shape depends on chance.
    """
    overruns = {Pace: 0, FormerPace: 0}
    for fixed_s, per_pane_s, uneven in product([0.02, 0.3, 1, 1.5], [1e-4, 0.01], UNEVEN):
        sink = Sink(fixed_s, per_pane_s, **uneven)
        rates = {}
        for rule in overruns:
            calls = [call for seed in range(3) for call in calls_of(rule(poll_interval_s / 3), sink, 3600, seed)]
            rates[rule] = panes_per_s(calls)
            overruns[rule] += sum(call.seconds > poll_interval_s for call in calls)
        assert rates[Pace] >= 0.9 * rates[FormerPace], sink
    assert overruns[Pace] <= overruns[FormerPace]


@pytest.mark.parametrize(("fixed_s", "per_pane_s"), list(product([0.1, 0.3], [1e-4, 0.001, 0.01])))
def test_a_stalled_probe_does_not_lengthen_the_calls(fixed_s, per_pane_s):
    """Each twentieth call stalls for 4.9 s, so a call that otherwise takes over 1.1 s would overrun the poll interval."""
    calls = paced(Sink(fixed_s, per_pane_s, stall_chance=0.05, stall_s=4.9), 3600, SHORT_S)
    assert max(call.seconds for call in calls[1:]) < SHORT_S


def test_a_stall_of_the_probe_is_not_taken_for_a_fixed_cost():
    """The call with a single pane stalls for 30 s. The next calls stay short, so that a stop is still noticed soon."""
    pace = Pace(DEFAULT_S / 3)
    while pace.size > 1:
        pace.took(0.01 * pace.size, pace.size)
    pace.took(30, 1)
    assert 0.01 * pace.size <= 0.5


def test_bursts_get_short_calls_again_after_a_slow_period():
    """A slow period has left a size that no burst of 200 panes fills. Each pane takes 10 ms."""
    pace = Pace(DEFAULT_S / 3)
    calls_of(pace, Sink(fixed_s=5, per_pane_s=0.01), 600)
    assert pace.size > 200
    for _ in range(100):
        panes = min(pace.size, 200)
        pace.took(0.01 * panes, panes)
    assert 0.01 * pace.size <= 0.5


def test_a_high_fixed_cost_leaves_room_for_a_stall():
    """Eight times the fixed cost exceeds a third of the poll interval. The calls still leave 5.1 of its 6 s for a rare stall."""
    calls = paced(Sink(0.3, 0.001, stall_chance=0.002, stall_s=5.1), 3600, SHORT_S)
    assert 5.1 < max(call.seconds for call in calls) < SHORT_S
