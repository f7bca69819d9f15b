"""The package versions of a comparison."""

from __future__ import annotations

from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from tests.campaigns.common.processes import HarnessError

__all__ = ["check_engines"]

HERE = Path(__file__).parent


def pinned(requirements: Path) -> dict[str, str]:
    """Return the versions in a file of requirements, by package."""
    lines = (line.partition("#")[0].strip() for line in requirements.read_text(encoding="utf-8").splitlines())
    return {name: version for name, _, version in (line.partition("==") for line in lines if line)}


def deviations(requirements: Path) -> list[str]:
    """Return the differences between this environment and a file of requirements, and how to remove them."""
    wrong = []
    for name, wanted in pinned(requirements).items():
        try:
            found = version(name)
        except PackageNotFoundError:
            found = "nothing"
        if found != wanted:
            wrong.append(f"{name} {wanted} is needed, {found} is installed")
    return [*wrong, f"pip install -r {requirements}"] if wrong else []


def check_engines() -> None:
    """Raise ``HarnessError`` unless the measured versions of the stream engines are installed."""
    if wrong := deviations(HERE / "engines.txt") + deviations(HERE / "engines-kafka.txt"):
        raise HarnessError("\n".join(wrong))
