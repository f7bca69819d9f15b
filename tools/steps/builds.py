"""The steps that build flocktime, and install it into the environments of the other steps. No environment contains the tree."""

import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import nox
from tools.steps.commands import (
    DEBUG,
    HOME,
    KAFKA,
    OPTIMISED,
    PREVIOUS,
    PURE,
    WITH_TOOLS,
    create,
    install,
    install_group,
    uv,
)

#: These builds run once, and not for a debugger.
CARGO = {"CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
DEBUG_BUILD = CARGO | {"MATURIN_PEP517_ARGS": "--profile dev"}


@nox.session
def debug(session: nox.Session) -> None:
    """Installs a debug build, and the packages of the quick tests. Optimising would take longer than it saves there."""
    _install_compiled(session, DEBUG, DEBUG_BUILD)
    install_group(session, DEBUG, "check")


@nox.session
def optimised(session: nox.Session) -> None:
    """Installs the optimised wheel, as users get it, and the packages of all tests."""
    _install_compiled(session, OPTIMISED, CARGO)
    install_group(session, OPTIMISED, "check-all")


@nox.session(requires=["optimised"])
def pure_wheel(session: nox.Session) -> None:
    """Installs the pure-Python wheel."""
    install_pure(session, PURE, sys.executable)
    _share_packages(PURE)


@nox.session(requires=["optimised"])
def previous_wheel(session: nox.Session) -> None:
    """Installs a debug build of the previous release from git, and keeps it until the next release."""
    commit = Path("tests/compatibility/previous/commit.txt").read_text().strip()
    folder = PREVIOUS.parent
    if (folder / commit).exists():
        return
    if subprocess.run(["git", "cat-file", "-e", commit], check=False).returncode != 0:
        session.error(f"this copy lacks the commit {commit}. Use a git clone with the whole history.")
    shutil.rmtree(folder, ignore_errors=True)
    create(session, PREVIOUS)
    session.run("git", "archive", "--output", folder / "source.tar", commit)
    with tarfile.open(folder / "source.tar") as archive:
        archive.extractall(folder / "source")
    # In a shared target directory, each version would overwrite the library of the other.
    install(session, PREVIOUS, "--no-deps", folder / "source", CARGO_TARGET_DIR=str(folder / "target"), **DEBUG_BUILD)
    _share_packages(PREVIOUS)
    (folder / commit).touch()


@nox.session
def kafka_jars(session: nox.Session) -> None:
    """Installs Apache Kafka. This needs Java 25 and Maven."""
    goal = ["dependency:copy-dependencies", f"-DoutputDirectory={KAFKA['KAFKA_JARS']}"]
    session.run("mvn", "--quiet", "--batch-mode", "--file=tests/kafka/pom.xml", *goal)


def install_pure(session: nox.Session, venv: Path, python: str | Path) -> None:
    """Build the pure-Python wheel, and install it into an environment of that interpreter."""
    wheels = HOME / "wheels" / venv.name
    shutil.rmtree(wheels, ignore_errors=True)
    # pip before 25.3 reads only the first variable.
    pins = dict.fromkeys(["PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"], "tools/pins/build.txt")
    session.run(python, "tools/release/build_pure_wheel.py", wheels, env=pins)
    _install_wheel(session, venv, wheels, python)


def _install_compiled(session: nox.Session, venv: Path, variables: dict[str, str]) -> None:
    wheels = HOME / "wheels" / venv.name
    # An isolated build has a new path of its interpreter each time, so cargo would compile PyO3 and the binding again.
    options = ["--python", sys.executable, "--no-build-isolation", "--wheel", "--clear", "--out-dir", wheels]
    uv(session, "build", *options, **variables, **WITH_TOOLS)
    _install_wheel(session, venv, wheels, sys.executable)


def _install_wheel(session: nox.Session, venv: Path, wheels: Path, python: str | Path) -> None:
    (wheel,) = wheels.glob("*.whl")
    session.run(sys.executable, "tools/release/check_wheel.py", wheel)
    create(session, venv, python)
    install(session, venv, "--reinstall", "--no-deps", wheel)


def _share_packages(venv: Path) -> None:
    """Let an environment that has its own flocktime take all other packages from the optimised environment."""
    (own,) = venv.glob("lib/*/site-packages")
    (others,) = OPTIMISED.glob("lib/*/site-packages")
    (own / "others.pth").write_text(f"{others}\n")
