"""The steps that judge the tests themselves. They run only if you name them."""

import os
import shutil
import sys

import nox
from tools.steps.commands import HOME, KAFKA, OPTIMISED, install


@nox.session(requires=["optimised", "kafka_jars"], allow_parallel=False)
def coverage(session: nox.Session) -> None:
    """Lists the lines of Kafka, Redis and tables that no test reaches. COVERED and COVERING select other files and tests."""
    covered = os.environ.get("COVERED", "*/stream/kafka/*,*/stream/redis/*,*/stream/_table/*")
    covering = os.environ.get("COVERING", "tests/stream tests/kafka_fake tests/tables tests/redis_streams tests/kafka")
    install(session, OPTIMISED, "coverage")
    shutil.rmtree(HOME / "coverage", ignore_errors=True)
    session.env.update(KAFKA, COVERAGE_FILE=str(HOME / "coverage/data"))
    command = [OPTIMISED / "bin/python", "-P", "-m", "coverage"]
    # The sweeps are left out, so that each error branch needs a test of its own.
    options = ["--ignore-glob=*/sweep", "--numprocesses=4", "--dist=loadfile"]
    session.run(*command, "run", "-m", "pytest", *covering.split(), *options)
    session.run(*command, "combine", "--quiet")
    session.run(*command, "report", "--include", covered)


@nox.session(requires=["optimised"])
def mutants(session: nox.Session) -> None:
    """Breaks the event buffer, causal order and stream windows in one place at a time."""
    session.run(sys.executable, "tools/mutants/mutants.py")
    session.run(OPTIMISED / "bin/python", "tools/mutants/python_mutants.py")
