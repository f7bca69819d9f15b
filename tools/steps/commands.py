"""The folders and commands that the steps share."""

import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from xml.etree import ElementTree

from nox import Session
from tools.steps import pip_index, skips

HOME = Path(__file__).parents[2] / ".check"
#: These environments contain the debug, the optimised and the pure-Python wheel, and the previous release.
DEBUG = HOME / "debug"
OPTIMISED = HOME / "venv"
PURE = HOME / "pure"
PREVIOUS = HOME / "previous/venv"

UV = Path(sys.executable).with_name("uv")
#: With this variable, a build finds uv and maturin.
WITH_TOOLS = {"PATH": f"{UV.parent}{os.pathsep}{os.environ['PATH']}"}
#: Versions are pinned, so that a later release of a package can fail only the step newest.
PINNED = {"UV_CONSTRAINT": "tools/pins/check.txt", "UV_BUILD_CONSTRAINT": "tools/pins/build.txt"}
UNPINNED = dict.fromkeys(PINNED, "")
KAFKA = {"KAFKA_JARS": str(HOME / "kafka")}
IN_CI = os.environ.get("CI") == "true"


@cache
def uv_variables() -> dict[str, str]:
    """Return the variables that give uv the pinned versions, and the index that pip is configured for."""
    command = [sys.executable, "-m", "pip", "config", "list"]
    listing = subprocess.check_output(command, env=os.environ | {"PIP_QUIET": "0"}, text=True)
    return PINNED | pip_index.variables(listing, os.environ)


def uv(session: Session, *arguments: str | Path, **variables: str) -> None:
    """Run uv, which installs the test packages ten times as fast as pip."""
    session.run(UV, "--quiet", "--system-certs", *arguments, env=uv_variables() | variables)


def create(session: Session, venv: Path, python: str | Path = sys.executable) -> None:
    """Create a virtual environment, or keep the existing one."""
    uv(session, "venv", "--allow-existing", "--python", python, venv)


def install(session: Session, venv: Path, *arguments: str | Path, **variables: str) -> None:
    """Install packages into a virtual environment."""
    uv(session, "pip", "install", "--python", venv, *arguments, **variables)


def install_group(session: Session, venv: Path, group: str, *arguments: str, **variables: str) -> None:
    """Install a dependency group of ``pyproject.toml``, and the extras that the tests need."""
    extras = ["--extra=demo", "--extra=kafka", "--extra=testing"]
    if group == "check-all":
        extras.append("--extra=flights")
    if "free-threading" in subprocess.check_output([venv / "bin/python", "-VV"], text=True):
        extras.append("--excludes=tools/pins/not_free_threaded.in")
    install(session, venv, "--requirements=pyproject.toml", f"--group={group}", *extras, *arguments, **variables)


def install_apart(session: Session, name: str, *arguments: str, **variables: str) -> str:
    """Install packages that would disturb other tests into a folder of their own, and return that folder."""
    install(session, OPTIMISED, "--target", HOME / name, *arguments, **variables)
    return str(HOME / name)


def files(*patterns: str) -> list[Path]:
    """Return the paths that match the patterns. A pattern without a match is an error, because its tests would not run."""
    found = []
    for pattern in patterns:
        matches = sorted(Path().glob(pattern))
        if not matches:
            raise FileNotFoundError(f"no file matches {pattern}")
        found += matches
    return found


def pytest(
    session: Session, venv: Path, *arguments: str | Path, workers: int = 2, name: str = "", **variables: str
) -> None:
    """Run tests, and list the skipped tests. The step fails if all are skipped, and in CI after any unexpected skip.

    Args:
        workers: The number of processes, each of which runs whole files. With 0, pytest's own process runs the tests.
        name: The name of the report, by default the step's name. Its part before ``-`` selects the expected skips.
    """
    report = HOME / "results" / f"{name or session.name}.xml"
    options = [f"--junit-xml={report}", "--durations=5"]
    if workers:
        options += [f"--numprocesses={workers}", "--dist=loadfile"]
    session.run(venv / "bin/python", "-P", "-m", "pytest", *options, *arguments, *session.posargs, env=variables)
    if not skips.check(report, strict=IN_CI):
        session.error("a test was skipped unexpectedly")
    if all(case.find("skipped") is not None for case in ElementTree.parse(report).iter("testcase")):
        session.error("no test was run")
