"""Fuzz the parsers, and print a line for each target. The exit code is 1 if any target has a finding."""

import argparse
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.fuzz import rust, targets
from tests.repository import ROOT


class PythonTarget:
    """``rust.RustTarget`` has the same methods."""

    def __init__(self, name):
        self.name = name

    def command(self, folder, seconds):
        """Return the command that fuzzes the target with libFuzzer."""
        return [sys.executable, "-m", "tests.fuzz.worker", "fuzz", self.name, folder, str(seconds)]

    def percent_reached(self, folder):
        """Return the share of the parser's lines that the corpus reaches, and write the details to ``coverage.txt``."""
        command = [sys.executable, "-m", "tests.fuzz.worker", "cover", self.name, folder]
        return int(subprocess.check_output(command, cwd=ROOT).split()[-1])


def fuzz(options, target):
    """Fuzz one target, print its line, and return whether it has passed. The corpus of an earlier run is kept."""
    folder = options.output.resolve() / target.name
    shutil.rmtree(folder / "findings", ignore_errors=True)
    for name in "corpus", "findings":
        (folder / name).mkdir(parents=True, exist_ok=True)
    log = folder / "log.txt"
    with log.open("w") as output:
        process = subprocess.run(
            target.command(folder, options.seconds), stdout=output, stderr=output, cwd=ROOT, check=False
        )
    problems = sorted(file for file in (folder / "findings").iterdir() if file.suffix != ".txt")
    inputs = re.search(r"number_of_executed_units: (\d+)", log.read_text(errors="replace"))
    if process.returncode or not inputs:
        problems.append(log)
        result = "the fuzzer has stopped early"
    else:
        result = f"{int(inputs[1]):>12,} inputs, {target.percent_reached(folder):>3} % of the parser's lines"
    print(f"{target.name:16} {result}", *(f"  see {file}" for file in problems), sep="\n", flush=True)
    return not problems


def main():
    known = dict.fromkeys(targets.NAMES, PythonTarget) | dict.fromkeys(rust.NAMES, rust.RustTarget)
    parser = argparse.ArgumentParser(prog="./check fuzz", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="TARGET", help=f"any of {', '.join(known)}. The default is all")
    parser.add_argument("--seconds", type=int, default=90, help="how long to fuzz each target (default: 90)")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="how many targets run at once (default: the cores)"
    )
    parser.add_argument(
        "--output", type=Path, default=ROOT / ".check" / "fuzz", help="the folder for corpora and findings"
    )
    options = parser.parse_args()
    if unknown := set(options.names) - set(known):
        parser.error(f"there is no target {min(unknown)!r}. Choose from {', '.join(known)}")
    if options.seconds < 1 or options.jobs < 1:
        parser.error(f"--seconds and --jobs must be at least 1, got {options.seconds} and {options.jobs}")
    chosen = [known[name](name) for name in options.names or known]
    with ThreadPoolExecutor(options.jobs) as pool:
        passed = sum(pool.map(partial(fuzz, options), chosen))
    print(f"{passed} passed, {len(chosen) - passed} failed")
    return 0 if passed == len(chosen) else 1


if __name__ == "__main__":
    sys.exit(main())
