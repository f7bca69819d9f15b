"""Generated systems of services that call others, with the true cost of the slow calls to each."""

from __future__ import annotations

from collections import defaultdict
from statistics import median_low
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from random import Random

__all__ = ["System"]

#: Steps that run one after another ("then") or "at once", or a call to the service of this name and its own steps.
Step = tuple[str, list["Step"]]

START_US = 1_790_000_000_000_000
HOUR_US = 3_600_000_000


class Call(NamedTuple):
    """A call of a request. ``within`` is the index of the call that it helps to answer, or -1."""

    caller: str
    service: str
    start_us: int
    lasted_us: int
    within: int


class System:
    """A caller whose requests all do the same steps, and take another time each. Services call others to answer.

    Attributes:
        work_us: how long each call takes without the calls within it, for each request.
    """

    def __init__(self, random: Random, requests: int) -> None:
        self._random = random
        names = [f"service {number}" for number in range(random.randint(2, 6))]
        self._step = "then", [self._steps(names, 2) for _ in range(random.randint(1, 3))]
        services = list(_services(self._step))
        usual_us = {name: random.uniform(500, 20_000) for name in names}
        slow = {name: (random.uniform(0.005, 0.15), random.uniform(3, 100)) for name in names}

        def work_us(name: str) -> int:
            probability, times = slow[name]
            us = usual_us[name] * random.lognormvariate(0, 0.3) * (times if random.random() < probability else 1)
            return int(us) + 1

        self.work_us = [[work_us(name) for name in services] for _ in range(requests)]

    def _steps(self, names: list[str], depth: int) -> Step:
        if depth == 0 or self._random.random() < 0.3:
            place = self._random.randrange(len(names))
            others = names[place + 1 :]  # so that no service calls itself
            return names[place], [self._steps(others, 1)] if others and self._random.random() < 0.2 else []
        steps = [self._steps(names, depth - 1) for _ in range(self._random.randint(2, 5))]
        return self._random.choice(("then", "at once")), steps

    def true_costs_us(self) -> dict[str, int]:
        """How much earlier all requests would end, for each service, if no call to it took longer than the median."""
        lasted_us: dict[tuple[str, str], list[int]] = defaultdict(list)
        ends_us = 0
        for work_us in self.work_us:
            run = Run(work_us)
            ends_us += run.end_us(self._step, 0)
            for call in run.calls:
                lasted_us[call.caller, call.service].append(call.lasted_us)
        costs_us = {}
        for name in {service: None for _, service in lasted_us}:
            most_us = {pair: median_low(us) for pair, us in lasted_us.items() if pair[1] == name}
            costs_us[name] = ends_us - sum(Run(work_us, most_us).end_us(self._step, 0) for work_us in self.work_us)
        return costs_us

    def spans(self) -> Iterator[dict[str, Any]]:
        """The traces as Zipkin v2. The clocks of the services are up to an hour off."""
        skew_us = {name: self._random.randint(-HOUR_US, HOUR_US) for name in sorted({*_services(self._step)})}
        for number, work_us in enumerate(self.work_us):
            trace = {"traceId": f"{self._random.getrandbits(64) + 1:x}"}
            run = Run(work_us)
            end_us = run.end_us(self._step, 0)
            start_us = START_US + number * HOUR_US
            yield trace | _span("1", "SERVER", "caller", start_us, end_us)
            for place, call in enumerate(run.calls):
                client, server, parent = (f"{each:x}" for each in (2 * place + 2, 2 * place + 3, 2 * call.within + 3))
                at_us = start_us + call.start_us
                by_caller_us, by_service_us = (at_us + skew_us.get(name, 0) for name in (call.caller, call.service))
                yield trace | {"parentId": parent} | _span(client, "CLIENT", call.caller, by_caller_us, call.lasted_us)
                yield (
                    trace | {"parentId": client} | _span(server, "SERVER", call.service, by_service_us, call.lasted_us)
                )


def _services(step: Step) -> Iterator[str]:
    """The service of each call, in the order in which a run makes them."""
    if step[0] not in ("then", "at once"):
        yield step[0]
    for each in step[1]:
        yield from _services(each)


class Run:
    """One request: its calls, whose work takes these times, while no call of a caller to a service takes longer than given."""

    def __init__(self, work_us: Iterable[int], most_us: Mapping[tuple[str, str], int] | None = None) -> None:
        self.calls: list[Call] = []
        self._work_us = iter(work_us)
        self._most_us = most_us or {}

    def end_us(self, step: Step, start_us: int, caller: str = "caller", within: int = -1) -> int:
        """When a step ends. Adds its calls."""
        how, steps = step
        if how == "at once":
            return max(self.end_us(each, start_us + 2 * place, caller, within) for place, each in enumerate(steps))
        if how == "then":
            for each in steps:
                start_us = self.end_us(each, start_us + 100, caller, within)
            return start_us
        place = len(self.calls)
        self.calls.append(Call(caller, how, start_us, 0, within))
        end_us = self.end_us(("then", steps), start_us + next(self._work_us), how, place)
        lasted_us = min(end_us - start_us, self._most_us.get((caller, how), end_us))
        self.calls[place] = Call(caller, how, start_us, lasted_us, within)
        return start_us + lasted_us


def _span(own_id: str, kind: str, service: str, start_us: int, duration_us: int) -> dict[str, Any]:
    endpoint = {"serviceName": service}
    return {"id": own_id, "kind": kind, "timestamp": start_us, "duration": duration_us, "localEndpoint": endpoint}
