"""Chooses plans, and finds the promises that they break."""

from dataclasses import replace
from random import Random

from tests.order.feeds_explorer import promises
from tests.order.feeds_explorer.world import COLLECTOR, SUSPECT, Fault, MergingWorld, Plan, QueryingWorld


def broken_promises(plan):
    """Run the plan with a plain loop and with a query. Return the first counterexample of each broken promise."""
    broken = {}
    for kind, checked in ((MergingWorld, promises.OF_THE_MERGE), (QueryingWorld, promises.OF_THE_QUERY)):
        world = kind(plan).run()
        for promise in checked:
            if counterexamples := list(promise(world)):
                broken[promise] = counterexamples[0]
    return broken


def wrong_clocks():
    """Yield plans in which one clock is wrong: always, for a second, or for one event."""
    places = [
        (SUSPECT, Plan()),
        (SUSPECT, Plan(is_called=False)),
        (COLLECTOR, Plan()),
        (COLLECTOR, Plan(is_local=True)),
    ]
    for error in (0.3, 2, 3600, -0.3, -2, -3600):
        for host, plan in places:
            yield replace(plan, faults=(Fault(0, "shift", error, host),))
            yield replace(plan, faults=(Fault(9, "shift", error, host), Fault(10, "shift", -error, host)))
        yield Plan((Fault(9.81, "stray", error),))


def corrected_clocks():
    yield Plan((Fault(5, "shift", 3600), Fault(9, "shift", -3600), Fault(9, "restart")))
    yield Plan((Fault(0, "shift", 60, COLLECTOR), Fault(2, "shift", -60, COLLECTOR), Fault(9, "shift", 20)))


def outages():
    yield Plan((Fault(9, "stop"), Fault(12, "restart")))
    for seconds in (0, 0.5, 5):
        yield Plan((Fault(8, "disconnect", seconds),))


def bad_connections():
    """Yield plans in which three connections break and repeat events, while the collector may be busy."""
    faults = []
    for host, at, seconds in [(0, 2, 0.9), (1, 2.5, 4), (2, 4, 1.5), (0, 7, 0.3)]:
        faults += [Fault(at, "disconnect", seconds, host), Fault(at + 0.01, "resend", host=host)]
    for max_items in (20, 80, 10_000):
        for busy_s in (0, 2.5):
            yield Plan((*faults, Fault(5, "busy", busy_s, COLLECTOR)), seconds=12, max_items=max_items)


def new_epochs():
    yield Plan((Fault(9, "epoch", host=1),))
    yield Plan((Fault(9, "epoch", host=1), Fault(15, "epoch", host=1)))
    yield Plan((Fault(9, "epoch"),), is_called=False)
    yield Plan((Fault(9, "epoch"), Fault(12, "restart")), is_called=False, seconds=120)


def small_shares():
    for max_items in (4, 20):
        plan = Plan(max_items=max_items, is_called=False)
        yield plan
        yield replace(plan, faults=(Fault(9, "stop"),))
        yield replace(plan, faults=(Fault(0, "shift", -3600),))


SITUATIONS = [wrong_clocks, corrected_clocks, outages, bad_connections, new_epochs, small_shares]


def random_plan(seed):
    """Return a plan with random settings, in which the suspect suffers up to three incidents."""
    random = Random(seed)
    faults = []
    for _ in range(random.randint(1, 3)):
        faults += _random_incident(random)
    return Plan(
        tuple(faults),
        seed,
        services=random.choice([2, 3, 5]),
        requests_per_s=random.choice([0.5, 5, 30]),
        is_called=random.choice([True, False]),
        linger=random.choice([0, 0, 0.02]),
        max_items=random.choice([30, 10_000]),
    )


def _random_incident(random):
    at = round(random.uniform(0, 10), 2)
    length = random.choice([0.3, 0.9, 1.5, 4])
    error = random.choice([0.3, 0.6, 2, 3600]) * random.choice([1, -1])
    incidents = [
        [Fault(at, "shift", error)],
        [Fault(at, "shift", error), Fault(at + length, "shift", -error)],
        [Fault(at, "stray", error)],
        [Fault(at, "stop"), Fault(at + length, "restart")],
        [Fault(at, "disconnect", length)],
        [Fault(at, "disconnect", length), Fault(at + 0.01, "resend")],
        [Fault(at, "epoch")],
    ]
    return random.choice(incidents)
