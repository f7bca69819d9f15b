"""Three services with their own topics and skewed clocks, and the steps that each order really takes."""

from typing import NamedTuple

from flocktime import Clock, DriftError
from flocktime.testing import ManualSource, SkewedSource

#: How wrong the clocks of each service are, in seconds. Each service has a topic of the same name.
SKEWS = {"orders": 0, "payments": -0.25, "shipping": 0.2}
HOSTS = 3
#: The first host of this service is 59 minutes ahead. By default, Kafka rejects a message that is an hour ahead.
WRONG_HOST = ("payments", 0)
WRONG_BY_S = 3540


class Step(NamedTuple):
    """A message, whose timestamp ``ms`` is from its host's clock."""

    topic: str
    key: str
    ms: int
    event: dict


class History(NamedTuple):
    """The messages in the order of true time, and the steps of each order.

    The other hosts reject the timestamps of the wrong host, so the orders in ``unordered`` have no causal order.
    """

    messages: list[Step]
    paths: dict[str, list[str]]
    unordered: set[str]

    def wrong_orders(self, rows):
        """Compare the rows of the view with the real steps, and return the rows of each order that differs."""
        found = {order: [] for order in self.paths}
        for order, steps in rows:
            found.setdefault(order, []).append(steps)
        return {order: paths for order, paths in found.items() if not self._is_right(order, paths)}

    def _is_right(self, order, paths):
        if order in self.unordered:
            return [sorted(steps) for steps in paths] == [sorted(self.paths[order])]
        return paths == [self.paths.get(order)]


def simulate(rng, orders, start_s, seconds):
    """Place the orders with these numbers at random times. Their steps follow each other faster than the clocks differ."""
    plan = []
    for order in orders:
        at_us = round((start_s + rng.uniform(0, seconds)) * 1e6)
        steps = [("orders", "created"), ("payments", "paid"), ("orders", "confirmed")]
        if rng.random() < 0.05:
            steps.append(("shipping", "shipped"))
        for topic, step in steps:
            at_us += rng.randrange(2_000, 200_000)
            plan.append((at_us, str(order), topic, step))

    true_time = ManualSource(start_us=round(start_s * 1e6))
    skews = {(topic, number): skew + number / 100 for topic, skew in SKEWS.items() for number in range(HOSTS)}
    skews[WRONG_HOST] = WRONG_BY_S
    sources = {host: SkewedSource(skew, source=true_time) for host, skew in skews.items()}
    clocks = {host: Clock(source=source) for host, source in sources.items()}
    history = History([], {}, set())
    latest = {}
    for at_us, order, topic, step in sorted(plan):
        true_time.advance(at_us - true_time() // 1000)
        host = topic, rng.randrange(HOSTS)
        if order in latest:
            try:
                clocks[host].update(latest[order])
            except DriftError:
                history.unordered.add(order)
        latest[order] = clocks[host].now()
        history.paths.setdefault(order, []).append(step)
        key = f"customer-{rng.randrange(500)}" if topic == "payments" else order
        event = {"flocktime": str(latest[order]), "order": order, "step": step}
        history.messages.append(Step(topic, key, sources[host]() // 1_000_000, event))
    return history
