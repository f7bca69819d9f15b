"""The steps that only a release needs. ``tools/release/README.md`` explains them."""

import os
import sys

import nox
from tools.steps.builds import install_pure
from tools.steps.commands import HOME, KAFKA, OPTIMISED, PURE, UV, install, pytest, uv_variables
from tools.steps.rest import from_conda

#: This is the latest connector, because there is none for Flink 2.4 yet.
FLINK_CONNECTOR = "5.1.0-2.3"


@nox.session(allow_parallel=False)  # A failure then stops the release before a long step starts.
def figures(session: nox.Session) -> None:
    """The published benchmarks are of this version."""
    session.run(sys.executable, "-m", "tools.release.check_figures")


@nox.session(requires=["pure_wheel"], allow_parallel=False)
def pure_commands(session: nox.Session) -> None:
    """Commands and integrations on the pure-Python wheel."""
    tests = ["tests/integrations", "tests/cli", "--ignore=tests/integrations/test_order_recipes.py"]
    pytest(session, PURE, *tests, workers=4, name="pure-commands")
    pytest(session, PURE, "tests/integrations/test_grpc.py", workers=0, name="pure-grpc")


@nox.session(requires=["optimised"])
def all_thread_switches(session: nox.Session) -> None:
    """Pauses a thread before every line that threads share, on both backends."""
    pytest(session, OPTIMISED, "tests/thread_switches", "--campaign", "--dist=load")


@nox.session(requires=["optimised", "kafka_jars"], allow_parallel=False)
def all_requests(session: nox.Session) -> None:
    """Fails the requests to Redis, PostgreSQL and Kafka in turn, and kills the brokers and collectors of a scan."""
    tests = ["tests/redis_streams/sweep", "tests/tables/test_shared_transactions.py"]
    tests += ["tests/tables/test_scan_requests.py", "tests/kafka_fake/test_scan_histories.py"]
    pytest(session, OPTIMISED, *tests, "--campaign", "--dist=load", workers=4, name="all_requests-redis")
    pytest(session, OPTIMISED, "tests/kafka/sweep", "--campaign", workers=0, name="all_requests-kafka", **KAFKA)
    pytest(session, OPTIMISED, "tests/kafka/test_scans.py", "--campaign", workers=0, name="all_requests-scans", **KAFKA)


@nox.session(requires=["optimised"], allow_parallel=False)
def all_system_calls(session: nox.Session) -> None:
    """Fails each system call of host pages and flocks in turn. This needs root and strace."""
    pytest(session, OPTIMISED, "tests/system_calls", "--campaign", "--capture=no", workers=0)


@nox.session(requires=["optimised"], allow_parallel=False)
def fuzz(session: nox.Session) -> None:
    """Fuzzes the parsers, for example: ./check fuzz --seconds 600 traces"""
    install(session, OPTIMISED, "atheris", "coverage")
    session.run(OPTIMISED / "bin/python", "-m", "tests.fuzz", *session.posargs)


@nox.session(requires=["kafka_jars"])
def flink(session: nox.Session) -> None:
    """Stream windows on Apache Flink. This installs 845 MB, and needs micromamba and 4 GB of memory."""
    venv = HOME / "flink"
    # PyFlink has no build for a later Python.
    interpreter = from_conda(session, "flink-python", "python=3.13", "python-gil", "pip")
    install_pure(session, venv, interpreter / "bin/python")
    extras = [f"--extra={name}" for name in ("flights", "flink", "kafka", "testing")]
    packages = ["--requirements=pyproject.toml", "--group=check-flink", *extras]
    install(session, venv, *packages, UV_CONSTRAINT="tools/pins/flink.txt")
    artifact = f"-Dartifact=org.apache.flink:flink-sql-connector-kafka:{FLINK_CONNECTOR}"
    session.run("mvn", "--quiet", "--batch-mode", "dependency:copy", artifact, f"-DoutputDirectory={HOME}")
    variables = {
        "FLINK_KAFKA_JAR": str(HOME / f"flink-sql-connector-kafka-{FLINK_CONNECTOR}.jar"),
        "JAVA_TOOL_OPTIONS": "-Xmx1g",
        "PATH": f"{venv / 'bin'}{os.pathsep}{os.environ['PATH']}",
    }
    pytest(session, venv, "tests/flink", workers=0, **variables, **KAFKA)


@nox.session(requires=["optimised"])
def platforms(session: nox.Session) -> None:
    """Linux on ARM and with musl, Windows and macOS. This installs 6 GB."""
    session.run("tools/platforms/run.sh", env=uv_variables() | {"UV": str(UV)})
