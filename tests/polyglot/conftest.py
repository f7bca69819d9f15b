"""The gateways in both languages, each as a command that lacks only the upstream URL. They are built outside the tree."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.polyglot.programs import EXAMPLES, program, run

HERE = Path(__file__).parent


@pytest.fixture(scope="session", params=["go", "node"])
def language(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="session")
def traced_gateway(language: str, tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """The gateway that has only OpenTelemetry."""
    folder = tmp_path_factory.mktemp("traced")
    if language == "go":
        run("go", "build", "-o", folder / "gateway", ".", folder=HERE / "otel_go")
        return [str(folder / "gateway")]
    shutil.copytree(HERE / "otel_node", folder, dirs_exist_ok=True)
    run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier", folder=folder)
    return [program("node"), str(folder / "gateway.cjs")]


@pytest.fixture(scope="session")
def ported_gateway(language: str, tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """The gateway of the example, which has a port of the clock."""
    if language == "go":
        built = tmp_path_factory.mktemp("ported") / "gateway"
        run("go", "build", "-o", built, "./gateway", folder=EXAMPLES / "go")
        return [str(built)]
    return [program("node"), str(EXAMPLES / "node" / "gateway.mjs")]
