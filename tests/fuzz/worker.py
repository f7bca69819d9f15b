"""The process that works on one Python target: ``python -m tests.fuzz.worker fuzz|cover NAME FOLDER [SECONDS]``.

``FOLDER`` receives the corpus, and the shortest input for each kind of finding, with its traceback.
"""

import io
import resource
import signal
import sys
import traceback
from contextlib import suppress
from pathlib import Path
from random import Random

from tests.fuzz import targets
from tests.fuzz.json_values import with_another_value

MAX_BYTES = 3 << 30
#: An input that needs more CPU time is a finding.
MAX_SECONDS = 5


class TooSlow(BaseException):
    """It is no ``Exception``, so that the parser cannot catch it."""


def check_in_time(target, data):
    def interrupt(*_):
        raise TooSlow

    signal.signal(signal.SIGVTALRM, interrupt)
    signal.setitimer(signal.ITIMER_VIRTUAL, MAX_SECONDS)
    try:
        target.check(data)
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


def keep_finding(folder, data, error):
    """Findings are of one kind if they have the same exception, from the same line of flocktime or of the target."""
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if "flocktime" in Path(frame.filename).parts] or frames
    file = folder / f"{type(error).__name__}-{Path(own[-1].filename).stem}-{own[-1].lineno}"
    if not file.exists() or len(data) < file.stat().st_size:
        file.write_bytes(data)
        text = "".join(traceback.format_exception(error, limit=-10))
        Path(f"{file}.txt").write_text(text[-10_000:], errors="backslashreplace")


def fuzz(name, folder, seconds):
    import atheris

    with atheris.instrument_imports(include=["flocktime"], enable_loader_override=False):
        target = targets.load(name)
        # Run the seeds in this block, because flocktime imports some modules only on first use.
        for number, seed in enumerate(target.seeds()):
            (folder / "corpus" / f"seed-{number}").write_bytes(seed)
            target.check(seed)

    def check(data):
        try:
            check_in_time(target, data)
        except (Exception, TooSlow) as error:
            keep_finding(folder / "findings", data, error)

    def mutate(data, max_length, seed):
        rng = Random(seed)
        changed = with_another_value(data, rng) if target.IS_JSON and rng.random() < 0.6 else None
        if changed is None or len(changed) > max_length:
            return atheris.Mutate(data, max_length)
        return changed

    options = [f"-max_total_time={seconds}", f"-max_len={target.MAX_LENGTH}", f"-artifact_prefix={folder}/findings/"]
    options += [f"-rss_limit_mb={MAX_BYTES >> 20}", "-timeout=120", "-len_control=0", "-print_final_stats=1"]
    atheris.Setup([sys.argv[0], str(folder / "corpus"), *options], check, custom_mutator=mutate)
    atheris.Fuzz()


def cover(name, folder):
    """Print the percentage of the parser's lines that the corpus reaches."""
    import coverage

    measurement = coverage.Coverage(data_file=None, source_pkgs=["flocktime"], config_file=False)
    with measurement.collect():
        target = targets.load(name)
        for file in (folder / "corpus").iterdir():
            with suppress(Exception, TooSlow):  # ``fuzz`` has reported it.
                check_in_time(target, file.read_bytes())
    report = io.StringIO()
    files = [f"*/flocktime/{pattern}" for pattern in target.PARSERS]
    percent = measurement.report(include=files, show_missing=True, file=report)
    (folder / "coverage.txt").write_text(report.getvalue())
    print(round(percent))


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_DATA, (MAX_BYTES, MAX_BYTES))
    command, name, folder, *arguments = sys.argv[1:]
    {"fuzz": fuzz, "cover": cover}[command](name, Path(folder), *arguments)
