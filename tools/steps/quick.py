"""The steps of plain ``./check``. They need no system programs."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import nox
from tools.steps.builds import CARGO
from tools.steps.commands import DEBUG, IN_CI, pytest

#: xdist would put files with few tests last, and the slow tests of compatibility would then leave a core idle.
QUICK_TESTS = ["tests", "--only=quick", "--no-loadscope-reorder"]
#: instrument() changes a process for good, so its tests need a process of their own.
QUICK_INSTRUMENT_TESTS = ["tests/instrument/test_call.py", "tests/instrument/test_http.py", "-k", "not explicit"]


@nox.session(requires=["debug"])
def lint(session: nox.Session) -> None:
    """ruff, mypy and stubtest."""
    python, ruff, mypy = (DEBUG / "bin" / name for name in ("python", "ruff", "mypy"))
    session.run(sys.executable, "tools/mutants/mutants.py", "--check")
    session.run(sys.executable, "tools/mutants/python_mutants.py", "--check")
    session.run(ruff, "check", "--quiet")
    session.run(ruff, "format", "--quiet", "--check")
    session.run(mypy)
    session.run(mypy, "--strict", "tests/typing", "examples/pipeline")
    printing = "from tests.docs.pages import source; print(source('guide/order.md', 'def with_heartbeats'))"
    recipe = subprocess.check_output([python, "-c", printing], text=True)
    session.run(mypy, "--strict", "--config-file=", "--command", recipe, log=False)
    allowlist = "--allowlist=tests/typing/stubtest-allowlist.txt"
    session.run(python, "-P", "-m", "mypy.stubtest", "flocktime._core", allowlist)


@nox.session(requires=["debug"])
def quick_python(session: nox.Session) -> None:
    """The Python tests that are not marked as slow."""
    pytest(session, DEBUG, *QUICK_TESTS)


@nox.session(requires=["debug"])
def quick_instrument(session: nox.Session) -> None:
    """The main tests of instrument()."""
    pytest(session, DEBUG, *QUICK_INSTRUMENT_TESTS, workers=0)


@nox.session(requires=["debug"])
def demo(session: nox.Session) -> None:
    """Five services with wrong clocks."""
    session.run(DEBUG / "bin/flocktime", "demo", "--seconds", "1")


@nox.session
def quick_rust(session: nox.Session) -> None:
    """rustfmt, clippy on the code of the wheel, and the tests of packets."""
    lint_rust(session)
    cargo_test(session, "--quiet", "--package=flocktime-flock", "--test=packets")


def cargo_test(session: nox.Session, *arguments: str) -> None:
    """Run Rust tests, and print the seed of their random input."""
    session.log(f"PROPTEST_RNG_SEED={os.environ['PROPTEST_RNG_SEED']}")
    session.run("cargo", "test", *arguments, env=CARGO)


def lint_rust(session: nox.Session, *selection: str) -> None:
    """Run rustfmt, and clippy on the selected code."""
    version = tomllib.loads(Path("Cargo.toml").read_text())["workspace"]["package"]["rust-version"]
    clippy = ["cargo", "clippy", "--quiet", *selection, "--"]
    if IN_CI or f"cargo {version}." in subprocess.check_output(["cargo", "--version"], text=True):
        session.run("cargo", "fmt", "--all", "--check")
        session.run(*clippy, "--deny=warnings", env=CARGO)
    else:
        session.warn(f"Your Rust may have other lints than Rust {version}, so its findings fail only in CI.")
        session.run("cargo", "fmt", "--all", "--check", success_codes=[0, 1])
        session.run(*clippy, "--cap-lints=warn", env=CARGO)
