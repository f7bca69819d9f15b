"""The timers in ``docs/guide/state.md`` give the results of a plain calculation, with delayed records and restarts."""

from collections import Counter
from itertools import pairwise

import pytest

import flocktime.stream as fs
from tests.docs.pages import recipe

GUIDE = "guide/state.md"
#: This change gives an example's stream an arrival, so that it runs live.
LIVE = ('time="at",', 'time="at", arrival="received",')


def example(text, name, *changes):
    """Return a query of the guide, without running the example's own records."""
    seconds = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)
    return recipe(GUIDE, text, (f"in {name}.run(", "in (lambda _: [])("), *changes, fs=fs, seconds=seconds)[name]


@pytest.fixture
def outputs(rng):
    """Delays each record by up to ``most_delay``, restarts the run three times, and returns each key's outputs."""

    def outputs(query, records, most_delay):
        arriving = [record | {"received": record["at"] + rng.randint(0, most_delay)} for record in records]
        arriving.sort(key=lambda record: record["received"])
        cuts = [0, *sorted(rng.sample(range(len(arriving)), 3)), len(arriving)]
        panes, state = [], None
        for start, end in pairwise(cuts):
            run = query.start(state=state)
            panes += run.feed(arriving[start:end])
            state = run.save()
        found = {}
        for pane in panes + query.start(state=state).finish():
            found.setdefault(pane.key, []).extend(pane.value["outputs"])
        return found

    return outputs


def test_exactly_the_unpaid_orders_are_reported(outputs, rng):
    """A payment after exactly 15 minutes is in time, and another step does not postpone the deadline."""
    steps, expected = [], {}
    for order in range(100):
        placed = rng.randrange(2000)
        wait = rng.choice([1, 899, 900, 901, 5000, None])
        steps.append({"at": placed, "order": order, "step": "placed", "cents": order})
        steps.append({"at": placed + rng.randrange(1, 1000), "order": order, "step": "packed"})
        if wait is not None:
            steps.append({"at": placed + wait, "order": order, "step": "paid"})
        if wait is None or wait > 900:
            expected[order] = [f"owes {order} cents at second {placed + 900}"]
    assert outputs(example("def watch_order", "unpaid", LIVE), steps, 2) == expected


def test_each_silence_is_reported_once(outputs, rng):
    """A pause of exactly 60 s is no silence."""
    readings, expected = [], {}
    for device in range(5):
        at, expected[device] = 0, []
        for pause in rng.choices([1, 59, 60, 61, 500], k=30):
            readings.append({"at": at, "device": device})
            if pause > 60:
                expected[device] += [f"is silent since second {at}", "is back"]
            at += pause
        readings.append({"at": at, "device": device})
        expected[device].append(f"is silent since second {at}")
    assert outputs(example("def note_reading", "silent"), readings, 2) == expected


def test_each_minute_gets_its_count(outputs, rng):
    """Many errors are on the bound of a minute, or a millisecond away. The last minute has an error of each service."""
    errors, expected = [], {}
    for service in range(5):
        times = [60_000 * rng.randrange(1, 30) + rng.choice([-1, 0, 1, 30_000]) for _ in range(30)] + [1_830_000]
        errors += [{"at": at, "service": service} for at in times]
        counts = Counter(at // 60_000 for at in times)
        expected[service] = [{"minute": minute, "errors": counts[minute]} for minute in range(min(counts), 31)]
    assert outputs(example("def count_error", "minutes", LIVE), errors, 2000) == expected
