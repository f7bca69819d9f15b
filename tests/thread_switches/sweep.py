"""Pauses a thread before each line of a scenario in turn, lets the other threads run there, and checks the outcome.

A first run lists the lines that each thread executes. Each further run pauses at one of those lines. The sweep needs a process of
its own, because it waits for all threads of its process. It ends with status 1 at the first fault.

    python -m tests.thread_switches.sweep buffers --scenario "block: batches push_close"
"""

import argparse
import gc
import logging
import sys
from importlib import import_module
from random import Random


class Sweep:
    def __init__(self, options):
        self.options = options
        self.random = Random(options.seed)
        self.paused_runs = 0
        self.paused_lines = set()

    def play(self, scenario, pauses=(), resume_at=None):
        """Run a scenario once, and return the points that its threads have reached."""
        run = scenario.play(pauses, resume_at)
        if run.errors:
            places = " and ".join(f"paused {point}" for point in pauses) or "without a pause"
            sys.exit(f'--scenario "{scenario}", {places}: {run.errors[0]}')
        # A line that depends on a timeout is not reached in every run.
        if pauses and all(point in run.reached for point in pauses):
            self.paused_runs += 1
            self.paused_lines.update((point.file, point.line) for point in pauses)
        points = sorted(run.reached)
        del run
        gc.collect(0)
        if self.options.function:
            return [point for point in points if point.function in self.options.function]
        return points

    def points(self, scenario):
        """Return the points at which a pause lets a later step overtake the thread."""
        return [point for point in self.play(scenario) if point.step < len(scenario.steps) - 1]

    def pause_everywhere(self, scenario):
        """Pause at each point, and resume after each of the later steps."""
        for point in self.points(scenario):
            for resume_at in range(point.step + 2, len(scenario.steps) + 1):
                self.play(scenario, [point], resume_at)

    def pause_two_threads(self, scenario):
        """Pause at each pair of points in different threads."""
        for first in self.points(scenario):
            for second in self.play(scenario, [first]):
                if second.thread != first.thread and second.step >= first.step:
                    self.play(scenario, [first, second])

    def pause_at_random(self, scenarios, runs):
        """Pause five times in each of some random scenarios. Prefer lines at which no thread has paused yet."""
        for scenario in self.random.choices(scenarios, k=runs // 5):
            points = self.points(scenario)
            self.random.shuffle(points)
            points.sort(key=lambda point: (point.file, point.line) in self.paused_lines)
            for point in points[:5]:
                self.play(scenario, [point])


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("topic", help="the name of a module in the folder scenarios")
    parser.add_argument("--scenario", help="run only the scenario with this name")
    parser.add_argument("--function", action="append", help="pause only in this function (repeatable)")
    parser.add_argument("--seed", type=int, default=0, help="the seed of --sample")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--sample", type=int, metavar="RUNS", help="pause at only this many random points")
    mode.add_argument("--two-threads", action="store_true", help="pause two threads in each run")
    return parser.parse_args()


def main():
    options = parse_options()
    topic = import_module(f"tests.thread_switches.scenarios.{options.topic}")
    scenarios = [each for each in topic.scenarios() if options.scenario in (None, str(each))]
    if not scenarios:
        sys.exit(f"{options.topic} has no scenario {options.scenario!r}")

    logging.getLogger("flocktime").setLevel(logging.ERROR)
    gc.disable()  # Finalisers of earlier runs would add lines to a run.
    gc.freeze()  # Without the GIL, each collection would otherwise visit all modules.
    sweep = Sweep(options)
    sweep.play(scenarios[0])  # This completes the lazy imports, whose lines run only once.
    if options.sample:
        sweep.pause_at_random(scenarios, options.sample)
    elif options.two_threads:
        for scenario in scenarios:
            sweep.pause_two_threads(scenario)
    else:
        for scenario in scenarios:
            sweep.pause_everywhere(scenario)
    if not sweep.paused_runs:
        sys.exit("no thread has stopped: has a file or function been renamed?")
    print(f"{options.topic}: {sweep.paused_runs} runs paused at {len(sweep.paused_lines)} lines")


if __name__ == "__main__":
    main()
