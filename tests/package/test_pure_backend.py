"""What the pure-Python backend does not have."""

from __future__ import annotations

from collections.abc import Callable

import pytest

import flocktime
from flocktime import Clock, CompiledBackendRequired, Flock
from flocktime.cli.main import main
from flocktime.simulation import simulate

pytestmark = pytest.mark.skipif(flocktime.BACKEND == "compiled", reason="about the pure-Python backend")


@pytest.mark.parametrize(
    ("feature", "use"),
    [
        ("Flock", lambda: Flock("127.0.0.1:0")),
        ("Clock.open", lambda: Clock.open("page")),
        ("The simulator", lambda: simulate({"nodes": 4, "seconds": 30})),
    ],
)
def test_the_error_says_what_to_install(feature: str, use: Callable[[], object]) -> None:
    """Flocks, host pages and the simulator raise the same error."""
    with pytest.raises(CompiledBackendRequired) as missing:
        use()
    assert str(missing.value).startswith(f"{feature} needs the compiled backend")
    assert "in a copy of the repository: pip install --force-reinstall ." in str(missing.value)


@pytest.mark.parametrize("command", [["node", "--listen", "127.0.0.1:0"], ["sim", "--scenario", "lan"], ["demo"]])
def test_commands_say_what_to_install(command: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """Exit code 3 and the same error in one line."""
    assert main(command) == 3
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith(f"flocktime {command[0]}: ")
    assert "needs the compiled backend" in err
    assert err.count("\n") == 1
