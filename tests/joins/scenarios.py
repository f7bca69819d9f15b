"""The checks that run on both Redis and Kafka. A seed repeats the choices of a shop, but not its timing."""

import json
import re
import time
from collections import Counter
from functools import partial

from flocktime import Clock
from flocktime.testing import SkewedSource
from tests import waiting
from tests.joins import oracle
from tests.joins.shop import DELAY_S, TIMEOUT_S, stored_answers, stored_prices

until = partial(waiting.until, pause_s=0.05)


def join_under_faults(shop, campaign):
    """Trade during kills and an outage. Wait until both joins equal DuckDB's, and return the number of each outcome."""
    prices = shop.collect_prices()
    calls = shop.collect_calls()
    _trade_during_kills(shop, [prices, calls], campaign)
    _trade_during_outage(shop)
    until(shop.deliver)
    shop.flush()

    expected_prices = oracle.prices(shop.events)
    expected_answers = oracle.answers(shop.events, TIMEOUT_S)
    _wait_for(expected_prices, partial(stored_prices, prices))
    _wait_for(expected_answers, partial(stored_answers, calls))
    for event in shop.events:
        if event.get("saw"):
            assert expected_prices[event["id"]] >= event["saw"], f"the price is older than the order has seen: {event}"

    verdicts = Counter(expected_answers.values())
    outcomes = {
        "lookups": len(expected_prices),
        "late prices": prices.output().count("aside: late price"),
        "answered requests": verdicts[True],
        "timeouts": verdicts[False],
        "kills of the lookup": prices.kills,
        "kills of the matcher": calls.kills,
    }
    print(outcomes)
    return outcomes


def resend_an_order(shop):
    """Send order 7 again after its price has changed. Return the stored prices."""
    prices = shop.collect_prices()
    for cents in (300, 350):
        shop.record("checkout", kind="price", product="tea", cents=cents)
        shop.record("checkout", kind="order", product="tea", id=7)
    shop.record("checkout", kind="order", product="tea", id=8)
    shop.flush()
    until(lambda: stored_prices(prices).get(8) == 350, prices.output)
    return stored_prices(prices)


def send_incomplete_events(shop):
    """Send three malformed events, of which the last is also late, and then order 8. Return the prices and the output."""
    prices = shop.collect_prices()
    shop.record("checkout", kind="price", product="tea", cents=300)
    shop.record("checkout", kind="order", id=7)
    shop.record("checkout", kind="price", product="tea", cents={"net": 290})
    shop.flush()
    long_ago = Clock(source=SkewedSource(-20)).now()
    shop.send_stamped({"kind": "price", "product": "tea", "flocktime": str(long_ago)})
    shop.record("checkout", kind="order", product="tea", id=8)
    shop.flush()
    until(lambda: 8 in stored_prices(prices) and prices.output().count("aside: bad") >= 3, prices.output)
    return stored_prices(prices), prices.output()


def sort_two_producers(shop):
    """Sell until an order precedes its price in the log. Return the log and the query's output, both without asides."""

    def sell():
        for _ in range(20):
            shop.sell()
        shop.flush()
        return len(effects_before_causes(shop.log())) >= 20

    until(sell)
    collector = shop.collect_sorted()

    def printed(label):
        # On Kafka, a pane repeats the events of an early pane.
        lines = dict.fromkeys(re.findall(f"^{label}: (.*)\n", collector.output(), re.MULTILINE))
        return [json.loads(line) for line in lines]

    until(lambda: len(printed("(?:sorted|aside)")) >= len(shop.events), collector.output)
    late = printed("aside")  # A busy machine can delay a producer.
    return [event for event in shop.log() if event not in late], printed("sorted")


def effects_before_causes(events):
    """Return the orders that precede the price that they have seen."""
    places = {event["cents"]: place for place, event in enumerate(events) if event["kind"] == "price"}
    return [event for place, event in enumerate(events) if place < places.get(event.get("saw"), 0)]


def _trade_during_kills(shop, collectors, campaign):
    """Kill each collector at random moments, but only after it has stored something."""
    kills = 10 if campaign else 2
    trades = 5000 if campaign else 0  # Each trade has two lookups and two matches.
    done = 0

    def step():
        nonlocal done
        for _ in range(5):
            shop.trade()
            done += 1
        shop.deliver()
        for collector in collectors:
            if shop.rng.random() < 0.2 and collector.has_worked():
                collector.restart()
        return done >= trades and all(collector.kills >= kills for collector in collectors)

    def has_reconnected():
        shop.trade()
        return all(collector.has_worked() for collector in collectors)

    until(step)
    until(has_reconnected)  # A collector outlasts an outage only after its first reply from the server.


def _trade_during_outage(shop):
    with shop.outage():
        end = time.monotonic() + DELAY_S

        def step():
            shop.trade()
            return time.monotonic() > end

        until(step)


def _wait_for(expected, read):
    def explain():
        wrong = oracle.differences(read(), expected)
        return f"{len(wrong)} of {len(expected)} differ, as (found, expected): {sorted(wrong.items())[:10]}"

    until(lambda: read() == expected, explain, pause_s=0.2)
