"""Runs the trials of one scenario, many at once, and sums up their outcomes."""

from __future__ import annotations

import tempfile
import time
from collections import Counter
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from confluent_kafka import KafkaException

from tests.kafka.broker import Broker
from tests.kafka.sweep.checks import Wrong
from tests.kafka.sweep.faults import LATE, OUTAGE, Fault
from tests.kafka.sweep.scan_trial import ScanTrial
from tests.kafka.sweep.scenarios import Scenario
from tests.kafka.sweep.trial import Stalled, Trial
from tests.waiting import LIMIT_S

#: How long a trial waits for progress while other trials run. A trial that runs alone waits for ``LIMIT_S``.
_PATIENCE_S = 90
#: How many trials run at once, depending on the load. They mostly wait, so this is far more than the number of cores.
_LEAST_AT_ONCE = 8
_MOST_AT_ONCE = 48


class Verdict(StrEnum):
    RIGHT = "right"
    #: The results are right, but a collector ended with an exception and was started again.
    RESTARTED = "restarted"
    #: The trial has shown nothing, because its request was not sent, or the reply had no place for the error code.
    MISSED = "missed"
    STALLED = "stalled"
    WRONG = "wrong"


@dataclass
class Outcome:
    """The result of a trial. ``seen`` counts its requests by kind, and ``folder`` contains its log and its database."""

    fault: Fault | None
    verdict: Verdict
    reason: str
    seen: Counter[str]
    folder: Path


@dataclass
class Sweep:
    """The trials of one scenario.

    Attributes:
        always: Faults that each trial gets in addition to its own fault.
        postgres: The folder with the socket of a server, if the scenario needs one.
    """

    broker: Broker
    scenario: Scenario
    folder: Path
    always: list[Fault] = field(default_factory=list)
    postgres: str | None = None

    def count_requests(self) -> Counter[str]:
        """Run a trial without a fault of its own, and return the number of its requests by kind."""
        outcome = self._perform(None, LIMIT_S)
        assert outcome.verdict not in (Verdict.WRONG, Verdict.STALLED), self.describe(outcome)
        return outcome.seen

    def run(self, faults: list[Fault]) -> tuple[list[Outcome], list[Outcome]]:
        """Return the outcome of each fault, and the stalls after which a trial was repeated alone."""
        slowest_first = sorted(faults, key=lambda fault: fault.effect not in (LATE, OUTAGE))
        outcomes = self._perform_together(slowest_first)
        # The number of requests varies a little from run to run, so a second attempt may reach a missed request.
        outcomes |= self._perform_together([fault for fault in faults if outcomes[fault].verdict is Verdict.MISSED])
        stalls = [outcome for outcome in outcomes.values() if outcome.verdict is Verdict.STALLED]
        for stall in stalls:
            outcomes[stall.fault] = self._perform(stall.fault, LIMIT_S)
        return [outcomes[fault] for fault in faults], stalls

    def describe(self, outcome: Outcome) -> str:
        """One line, with the name that the option ``--trial`` takes."""
        words = [outcome.verdict, f"{self.scenario.name}:{outcome.fault}", f"({outcome.folder})", outcome.reason]
        return " ".join(words).strip()

    def _perform_together(self, faults: list[Fault]) -> dict[Fault, Outcome]:
        trials = dict[Fault, Future[Outcome]]()
        with ThreadPoolExecutor(_MOST_AT_ONCE) as pool:
            for fault in faults:
                _wait_for_room(list(trials.values()))
                trials[fault] = pool.submit(self._perform, fault, _PATIENCE_S)
        return {fault: trial.result() for fault, trial in trials.items()}

    def _perform(self, fault: Fault | None, patience_s: float) -> Outcome:
        faults = self.always if fault is None else [*self.always, fault]
        folder = Path(tempfile.mkdtemp(prefix=f"{fault}-", dir=self.folder))
        kind = ScanTrial if self.scenario.is_scan else Trial
        trial = kind(self.broker, self.scenario, faults, folder, patience_s, self.postgres)
        try:
            trial.perform()
        except Wrong as error:
            return Outcome(fault, Verdict.WRONG, str(error), trial.relay.seen, folder)
        except (Stalled, KafkaException) as error:  # On a busy machine, the test's own requests can time out too.
            return Outcome(fault, Verdict.STALLED, str(error), trial.relay.seen, folder)
        verdict = Verdict.RIGHT
        if trial.relay.applied != set(faults):
            verdict = Verdict.MISSED
        elif trial.restarts:
            verdict = Verdict.RESTARTED
        return Outcome(fault, verdict, "", trial.relay.seen, folder)


def _wait_for_room(trials: list[Future[Outcome]]) -> None:
    """Wait until the machine can take another trial. Slow relays would cause timeouts, whose retries add to the load."""
    while True:
        running = sum(not trial.done() for trial in trials)
        if running < _LEAST_AT_ONCE:
            return
        if _wakeup_delay_s() < 0.003 and running < _MOST_AT_ONCE:
            return


def _wakeup_delay_s() -> float:
    """How long a thread of this process, such as a relay, waits for a core and the GIL on average."""
    count = 20
    pause_s = 0.01
    began = time.monotonic()
    for _ in range(count):
        time.sleep(pause_s)
    return (time.monotonic() - began) / count - pause_s
