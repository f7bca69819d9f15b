"""Each release has its own version."""

from __future__ import annotations

import tomllib

import pytest
from packaging.version import Version

import flocktime
from tests.compatibility.releases import HERE, RELEASES
from tests.repository import ROOT


@pytest.mark.parametrize("release", RELEASES)
def test_the_version_is_higher_than_each_release(release: str) -> None:
    """Otherwise ``pip install --upgrade`` keeps the old code, and exits with 0."""
    released = Version((HERE / release / "version.txt").read_text())
    assert Version(flocktime.__version__) > released, "raise the version in Cargo.toml and flocktime/__init__.py"


def test_pip_and_the_changelog_have_the_same_version() -> None:
    """pip decides by the version of the wheel, which maturin takes from Cargo.toml."""
    cargo = tomllib.loads((ROOT / "Cargo.toml").read_text(encoding="utf-8"))
    assert cargo["workspace"]["package"]["version"] == flocktime.__version__
    assert f"\n## {flocktime.__version__}" in (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
