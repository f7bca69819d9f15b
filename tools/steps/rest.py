"""The steps that CI runs after the quick checks.

A step with ``allow_parallel=False`` runs with no other step beside it, because its processes must keep up with real time.
Those tests mostly wait, so such a step has more workers than there are cores.
"""

import os
import shutil
import subprocess
from pathlib import Path

import nox
from tools import interpreters
from tools.steps.builds import DEBUG_BUILD
from tools.steps.commands import (
    HOME,
    IN_CI,
    KAFKA,
    OPTIMISED,
    PREVIOUS,
    PURE,
    UNPINNED,
    create,
    files,
    install,
    install_apart,
    install_group,
    pytest,
    uv,
)
from tools.steps.quick import QUICK_INSTRUMENT_TESTS, QUICK_TESTS, cargo_test, lint_rust

#: The tests of the parts that have a compiled and a pure-Python backend.
CORE = ["tests/clock", "tests/flock", "tests/buffer", "tests/package"]
#: These tests of a flock's own process need real time.
REAL_MEMBERS = [f"tests/flock/processes/test_flock_{name}.py" for name in ("cached_time", "children", "workers")]
#: Only the step previous runs these tests, because they need the previous release.
PREVIOUS_TESTS = ["tests/compatibility/test_previous.py", "tests/kafka/test_mixed_collectors.py"]
WITHOUT_PREVIOUS = [f"--ignore={path}" for path in PREVIOUS_TESTS]
OWN_STEPS = [f"--ignore=tests/{folder}" for folder in ("flink", "kafka", "polyglot")]
SLOW_TESTS = ["tests", "--only=slow", *OWN_STEPS, *WITHOUT_PREVIOUS]
#: The tests of these crates simulate many hours, so a light optimisation saves more than it costs. Debug assertions stay.
FASTER_CRATES = [f"--config=profile.test.package.flocktime-{crate}.opt-level=1" for crate in ("core", "flock")]


@nox.session
def clippy(session: nox.Session) -> None:
    """clippy on all Rust code, including tests and benchmarks."""
    lint_rust(session, "--workspace", "--all-targets")


@nox.session
def rust(session: nox.Session) -> None:
    """The Rust tests that do not need real time, and the loom models."""
    cargo_test(session, *FASTER_CRATES, "--quiet", "--workspace", "--exclude=flocktime-os")
    cargo_test(session, *FASTER_CRATES, "--quiet", "--package=flocktime-os", "--no-run")  # for the step rust_os
    loom = ["--config=target.'cfg(all())'.rustflags=['--cfg=loom']", "--target-dir=target/loom"]
    models = ["--package=flocktime-core", "--test=loom", "--test=buffer_loom", "--lib"]
    cargo_test(session, *FASTER_CRATES, *loom, *models, "--", "--show-output")


@nox.session(allow_parallel=False)
def rust_os(session: nox.Session) -> None:
    """The Rust tests with real sockets, threads and files."""
    cargo_test(session, *FASTER_CRATES, "--quiet", "--package=flocktime-os")


@nox.session(requires=["optimised"])
def bytecode(session: nox.Session) -> None:
    """Compiles the slow tests and their imports once, instead of once in each worker."""
    session.run(OPTIMISED / "bin/python", "-P", "-m", "pytest", *SLOW_TESTS, "--collect-only", silent=True)


@nox.session(requires=["bytecode"], allow_parallel=False)
def slow_python(session: nox.Session) -> None:
    """The slow Python tests that have no step of their own."""
    pytest(session, OPTIMISED, *SLOW_TESTS, workers=6, LATEST_UWSGI=install_apart(session, "latest-uwsgi", "pyuwsgi"))
    # No test may fork after these tests.
    pytest(session, OPTIMISED, "tests/integrations/test_grpc.py", workers=0, name="slow_python-grpc")


@nox.session(requires=["optimised"])
def quick_optimised(session: nox.Session) -> None:
    """The quick tests of compiled code again, on the optimised wheel."""
    logs = ["tests/logs/test_backends.py", "tests/logs/test_sorting.py"]
    pytest(session, OPTIMISED, *CORE, "tests/compatibility", *logs, "--only=quick", "--ignore=tests/flock/simulation")


@nox.session(requires=["optimised"], allow_parallel=False)
def no_counter(session: nox.Session) -> None:
    """Clocks, host pages and flocks as on ARM, or in a virtual machine with kvm-clock."""
    folder = HOME / "no-counter"
    shutil.rmtree(folder, ignore_errors=True)
    session.run(OPTIMISED / "bin/python", "-m", "tests.without_counter", folder)
    tests = files(
        "tests/clock/test_clock*.py",
        "tests/clock/test_intervals*.py",
        "tests/clock/processes/page",
        "tests/clock/processes/test_forks.py",
        "tests/clock/processes/test_replaced_time.py",
        "tests/clock/processes/test_threads.py",
        "tests/flock/test_*flock*.py",
        "tests/flock/processes/test_flock_hosts.py",
        "tests/package/test_frozen*.py",
        *REAL_MEMBERS,
    )
    pytest(session, OPTIMISED, *tests, workers=4, PYTHONPATH=str(folder))


@nox.session(requires=["pure_wheel"], allow_parallel=False)
def pure(session: nox.Session) -> None:
    """The tests that depend on the backend, on the pure-Python wheel."""
    flocks_only = ["--ignore=tests/flock/networks", "--ignore=tests/flock/simulation"]
    tests = [*CORE, "tests/order", "tests/logs", "tests/compatibility", "--ignore-glob=*/test_parity_*"]
    pytest(session, PURE, *tests, *flocks_only, *WITHOUT_PREVIOUS, workers=4)


@nox.session(requires=["optimised"], allow_parallel=False)
def instrument(session: nox.Session) -> None:
    """instrument() in real servers, clients and task queues."""
    folders = {
        "LATEST_UWSGI": install_apart(session, "latest-uwsgi", "pyuwsgi"),
        "OLDEST_CELERY": install_apart(session, "oldest-celery", "--no-deps", "celery==5.3.6", **UNPINNED),
        # ddtrace would load its plugin into every test.
        "TRACING_AGENTS": install_apart(session, "agents", "newrelic", "ddtrace"),
        # These packages would replace httpx and h11 in other tests.
        "HTTP_REPLACEMENTS": install_apart(session, "replacements", "httpxyz", "zttp"),
    }
    pytest(session, OPTIMISED, "tests/instrument", workers=4, **folders)


@nox.session(requires=["optimised"])
def orms(session: nox.Session) -> None:
    """SQLAlchemy and Django on PostgreSQL, MariaDB, MySQL and SQLite."""
    if "MYSQLD" not in os.environ and shutil.which("micromamba"):  # Debian has no MySQL.
        session.env["MYSQLD"] = str(from_conda(session, "mysql", "mysql-server") / "bin/mysqld")
    pytest(session, OPTIMISED, "tests/orms", "--dist=load")
    # This is the lowest version that the manual allows.
    lowest = install_apart(session, "lowest-sqlalchemy", "--no-deps", "sqlalchemy==2.0.41", **UNPINNED)
    twins = ["tests/orms/sqlalchemy_twin", "-k", "not planted", "--dist=load"]
    pytest(session, OPTIMISED, *twins, name="orms-lowest", PYTHONPATH=lowest)


@nox.session(requires=["optimised"])
def benches(session: nox.Session) -> None:
    """The tests of the benchmarks and their harnesses. What they would time runs once."""
    pytest(session, OPTIMISED, "benches", "--benchmark-disable")


@nox.session(requires=["optimised"])
def polyglot(session: nox.Session) -> None:
    """Go and Node services between Python services. This needs Go 1.27, and Node 26 with npm."""
    pytest(session, OPTIMISED, "tests/polyglot", workers=0)


@nox.session(requires=["optimised", "kafka_jars"], allow_parallel=False)
def kafka(session: nox.Session) -> None:
    """Stream windows on a real Kafka broker."""
    tests = ["tests/kafka", "--ignore=tests/kafka/sweep", *WITHOUT_PREVIOUS, "--dist=load"]
    pytest(session, OPTIMISED, *tests, workers=4, **KAFKA)


@nox.session(requires=["optimised", "kafka_jars"], allow_parallel=False)
def kafka_sweep(session: nox.Session) -> None:
    """Fails the requests of one scenario on Kafka in turn."""
    pytest(session, OPTIMISED, "tests/kafka/sweep", workers=0, **KAFKA)


@nox.session(requires=["previous_wheel", "kafka_jars"], allow_parallel=False)
def previous(session: nox.Session) -> None:
    """The previous release's examples, and a rolling upgrade from that release. This needs Redis."""
    pytest(session, OPTIMISED, *PREVIOUS_TESTS, PREVIOUS_PYTHON=str(PREVIOUS / "bin/python"), **KAFKA)


@nox.session
def newest(session: nox.Session) -> None:
    """The quick tests on the newest Python with the latest packages, and the core's tests without the GIL."""
    tests = files(*(f"{folder}/test_*.py" for folder in CORE), "tests/*/processes/test_*thread*.py", *REAL_MEMBERS)
    tests.remove(Path("tests/package/test_docstrings.py"))  # Its examples need the libraries of all integrations.
    tests = [path for path in tests if not path.match("test_parity_*")]

    venv = _newest_environment(session, interpreters.find()[-1])
    pytest(session, venv, *tests, "--only=slow", name="newest-core")
    install_group(session, venv, "check", **UNPINNED)
    pytest(session, venv, *QUICK_TESTS, name="newest-quick")
    pytest(session, venv, *QUICK_INSTRUMENT_TESTS, workers=0, name="newest-instrument")

    # Some libraries and database drivers have no free-threaded wheels.
    if free_threaded := interpreters.find("t"):
        venv = _newest_environment(session, free_threaded[-1])
        threads = files(
            "tests/buffer/processes/test_*.py", "tests/thread_switches", "tests/order/test_process_clock.py"
        )
        pytest(session, venv, *tests, *threads, name="newest-free-threaded")
    elif IN_CI:
        session.error("CI must test a free-threaded Python, and found none. Put python3.14t on PATH.")
    else:
        session.warn("The tests without the GIL were skipped, because python3.14t is not on PATH.")


@nox.session
def site(session: nox.Session) -> None:
    """Builds the manual as a site, and changes no page."""
    run_manual(session, "--site")


def run_manual(session: nox.Session, *arguments: str) -> None:
    """Run ``tools.manual``. The manual describes the pure-Python backend, so this needs no Rust."""
    venv = HOME / "manual"
    create(session, venv)
    install_group(session, venv, "check", "furo", "myst-parser", "sphinx")
    session.run(venv / "bin/python", "-m", "tools.manual", *arguments, env={"PYTHONPATH": "python"})


def from_conda(session: nox.Session, name: str, *packages: str) -> Path:
    """Install packages of conda-forge into a folder, unless it has them already, and return that folder."""
    folder = HOME / name
    if not (folder / "bin").exists():
        session.run("micromamba", "create", "--quiet", "--yes", "--prefix", folder, "--channel=conda-forge", *packages)
    return folder


def _newest_environment(session: nox.Session, python: Path) -> Path:
    session.log(subprocess.check_output([python, "-VV"], text=True).strip())
    venv = HOME / "newest"
    uv(session, "venv", "--clear", "--python", python, venv)
    packages = [".[cli,testing]", "freezegun", "greenlet", "pytest-xdist", "time-machine"]
    # In the usual target directory, this build could overwrite the library that the step debug is packing.
    # The crates that do not depend on the interpreter are still shared with that step.
    folders = {"CARGO_TARGET_DIR": "target/newest", "CARGO_BUILD_BUILD_DIR": "target"}
    install(session, venv, *packages, **folders, **DEBUG_BUILD, **UNPINNED)
    return venv
