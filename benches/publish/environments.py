"""Installs the interpreters and packages of the published benchmarks into ``.check/``, and runs their commands."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from benches.publish.plan import BYTEWAX, Environment, Job

__all__ = ["PublishError", "check_machine", "install", "install_bytewax", "install_kafka", "output_of"]

ROOT = Path(__file__).parents[2]
HOME = ROOT / ".check/publish"
KAFKA_JARS = ROOT / ".check/kafka"
POSTGRES_PROGRAMS = {"pg_ctlcluster": "apt-get install postgresql"}
REDIS_PROGRAMS = {"redis-server": "apt-get install redis-server"}
KAFKA_PROGRAMS = {"java": "https://adoptium.net", "mvn": "https://maven.apache.org"}
#: The programs that each page needs, with their source.
PROGRAMS = {
    "conditions": {},
    "state": {},
    "parts": POSTGRES_PROGRAMS | REDIS_PROGRAMS,
    "distance": POSTGRES_PROGRAMS | REDIS_PROGRAMS | KAFKA_PROGRAMS,
    "totals": POSTGRES_PROGRAMS | KAFKA_PROGRAMS,
    "engines": POSTGRES_PROGRAMS | KAFKA_PROGRAMS,
}
COMMON_PROGRAMS = {
    "cargo": "https://rustup.rs",
    "cc": "apt-get install build-essential",
    "micromamba": "https://mamba.readthedocs.io",
}


class PublishError(Exception):
    """A page could not be measured. Its earlier records are unchanged."""


def check_machine(page: str) -> None:
    """Raise ``PublishError`` now if a benchmark of the page would fail later for lack of a program or a permission."""
    if sys.platform != "linux":
        raise PublishError(f"the benchmarks need Linux, not {sys.platform}")
    needed = COMMON_PROGRAMS | PROGRAMS[page]
    missing = [f"{program} ({source})" for program, source in needed.items() if not shutil.which(program)]
    if missing:
        raise PublishError(f"install these programs first: {', '.join(missing)}")
    if page in ("distance", "totals", "engines") and os.geteuid() != 0:
        raise PublishError(f"the page {page!r} needs root for a network namespace: run as root, or name another page")


def install(environment: Environment) -> None:
    """Create or update an environment, and install an optimised build of this tree into it."""
    _create(environment)
    # With a shared folder, Cargo would compile the binding again for each interpreter in each run.
    target = HOME / environment.name / "target"
    _pip_install(environment, "--force-reinstall", "--no-deps", ".", CARGO_TARGET_DIR=str(target))


def install_bytewax() -> None:
    """Create or update the environment of Bytewax, which does not contain flocktime."""
    _create(BYTEWAX)


def install_kafka() -> None:
    """Download the jars of the broker that the tests use."""
    maven = ["mvn", "--quiet", "--batch-mode", "--file", "tests/kafka/pom.xml"]
    _run([*maven, "dependency:copy-dependencies", f"-DoutputDirectory={KAFKA_JARS}"])


def output_of(job: Job) -> str:
    """Run a job, and return the JSON that it has printed."""
    variables = {"KAFKA_JARS": str(KAFKA_JARS), "BYTEWAX_PYTHON": _python(BYTEWAX)}
    if "python-freethreading" in job.environment.from_conda:
        variables["PYTHON_GIL"] = "0"  # Otherwise importing c-uuid-v7 would enable the GIL.
    return _run([_python(job.environment), "-m", *job.command.split(), "--json"], **variables)


def _create(environment: Environment) -> None:
    prefix = HOME / environment.name
    if not (prefix / "bin/pip").exists():
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge", "--prefix", str(prefix)]
        _run([*create, *environment.from_conda, "pip"])
    for file in environment.requirements:
        _pip_install(environment, "--requirement", f"benches/{file}")


def _pip_install(environment: Environment, *arguments: str, **variables: str) -> None:
    options = ["--quiet", "--root-user-action=ignore", "--no-warn-conflicts"]
    _run([_python(environment), "-m", "pip", "install", *options, *arguments], **variables)


def _python(environment: Environment) -> str:
    return str(HOME / environment.name / "bin/python")


def _run(command: list[str], **variables: str) -> str:
    """Return the standard output of a command. Variables that would select another flocktime or configure it are removed."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("FLOCKTIME", "PYTHON"))}
    done = subprocess.run(command, cwd=ROOT, env=inherited | variables, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise PublishError(f"{done.stdout}this command failed with exit code {done.returncode}: {' '.join(command)}")
    return done.stdout
