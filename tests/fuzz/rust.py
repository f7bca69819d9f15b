"""Builds and runs the fuzz targets of ``rust/fuzz``. Each module of that crate states what must hold for its target."""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
from functools import cache

from tests.fuzz import rust_seeds
from tests.fuzz.worker import MAX_BYTES
from tests.repository import ROOT

#: The files of each target's parser, as glob patterns within ``rust``.
PARSERS = {
    "packets": ["flock/src/**/*.rs"],
    "host_page": [f"os/src/host_page/{name}.rs" for name in ("block", "ledger", "opening", "live", "steering_slot")],
    "log_lines": ["logs/src/*.rs"],
    "trace_lines": ["traces/src/*.rs"],
}
NAMES = list(PARSERS)
MAX_LENGTH = 4096
BUILDS = ROOT / "target" / "fuzzing"
#: ``llvm-cov`` reads only the profiles of a compiler with its own LLVM version, and conda-forge lacks the LLVM of our Rust.
#: The fuzzer itself is built with our Rust.
COVERAGE_TOOLS = ["rust=1.94.0", "llvm-tools=21"]

#: libFuzzer's feedback: a counter for each edge, and the operands of each comparison. These flags work on stable Rust.
FEEDBACK = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
]

#: Targets run in threads. The first thread builds or installs a program, and the others wait for the result.
preparing = threading.Lock()


class RustTarget:
    """It has the same methods as ``PythonTarget``."""

    def __init__(self, name):
        self.name = name

    def command(self, folder, seconds):
        """Build the fuzzer, write the seeds, and return the command that fuzzes the target."""
        with preparing:
            program = fuzzer()
        for number, seed in enumerate(getattr(rust_seeds, self.name)()):
            (folder / "corpus" / f"seed-{number}").write_bytes(seed)
        options = [f"-max_total_time={seconds}", f"-max_len={MAX_LENGTH}", f"-artifact_prefix={folder}/findings/"]
        options += [f"-rss_limit_mb={MAX_BYTES >> 20}", "-timeout=20", "-len_control=0", "-print_final_stats=1"]
        return self.capped(program, folder / "corpus", *options)

    def percent_reached(self, folder):
        """Return the share of the parser's lines that the corpus reaches, and write the details to ``coverage.txt``."""
        with preparing:
            program, tools = replayer(), coverage_tools()
        raw, merged = folder / "coverage.profraw", folder / "coverage.profdata"
        environment = os.environ | {"LLVM_PROFILE_FILE": str(raw)}
        subprocess.run(self.capped(program, folder / "corpus"), env=environment, check=True)
        subprocess.run([tools / "llvm-profdata", "merge", raw, "-o", merged], check=True)
        files = [file for pattern in PARSERS[self.name] for file in sorted((ROOT / "rust").glob(pattern))]

        def llvm_cov(*arguments):
            command = [tools / "llvm-cov", *arguments, f"-instr-profile={merged}", program, *files]
            return subprocess.check_output(command)

        (folder / "coverage.txt").write_bytes(llvm_cov("report") + llvm_cov("show", "-show-instantiations=false"))
        summary = json.loads(llvm_cov("export", "-summary-only"))
        return round(summary["data"][0]["totals"]["lines"]["percent"])

    def capped(self, *command):
        """Return a command that runs this target with limited memory."""
        script = f'ulimit -d {MAX_BYTES >> 10} && FUZZ_TARGET={self.name} exec "$@"'
        return ["bash", "-c", script, "bash", *command]


@cache
def fuzzer():
    return build("cargo", "fuzz", FEEDBACK, "--features=libfuzzer")


@cache
def replayer():
    """Return the program that replays a corpus and counts the lines that run."""
    tools = coverage_tools()
    options = ["--ignore-rust-version", "--config", f"build.rustc='{tools / 'rustc'}'"]
    return build(tools / "cargo", "dev", ["-Cinstrument-coverage"], *options)


def build(cargo, profile, flags, *options):
    # With an explicit --target, Cargo does not apply the flags to build scripts and macros.
    host = about_rustc(r"host: (\S+)")
    command = [cargo, "build", "--quiet", "--locked", "--package=flocktime-fuzz", f"--profile={profile}", *options]
    command += [f"--target={host}", f"--target-dir={BUILDS}"]
    command += ["--config", f"target.'cfg(all())'.rustflags={json.dumps(flags)}"]
    # RUSTFLAGS would replace the flags, and the fuzzer would run without feedback.
    environment = {name: value for name, value in os.environ.items() if not name.endswith("RUSTFLAGS")}
    subprocess.run(command, cwd=ROOT, env=environment, check=True)
    return BUILDS / host / ("debug" if profile == "dev" else profile) / "flocktime-fuzz"


@cache
def coverage_tools():
    """Install ``COVERAGE_TOOLS``, and return the folder of their programs."""
    prefix = BUILDS / "coverage"
    if not (prefix / "bin" / "llvm-cov").exists():
        if not shutil.which("micromamba"):
            sys.exit("micromamba is missing. Install it from https://mamba.readthedocs.io")
        command = ["micromamba", "create", "--quiet", "--yes", f"--prefix={prefix}", "--channel=conda-forge"]
        subprocess.run([*command, *COVERAGE_TOOLS], stdout=subprocess.DEVNULL, check=True)
    return prefix / "bin"


def about_rustc(pattern):
    return re.search(pattern, subprocess.check_output(["rustc", "-vV"], cwd=ROOT, text=True))[1]
