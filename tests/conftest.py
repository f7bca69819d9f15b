"""Options, markers and what every test may use. The backend is the one that the environment chose, for the whole run."""

from __future__ import annotations

import faulthandler
import gc
import os
import signal
import sys
from collections.abc import Generator, Iterator
from pathlib import Path
from random import Random

import pytest

try:
    import flocktime
except ModuleNotFoundError as error:
    if error.name != "flocktime":
        raise
    # Here, pytest would print a traceback even for a UsageError.
    sys.exit("ERROR: the tests need an installed flocktime: pip install -e '.[testing]'")

from flocktime import _process_clock
from flocktime.integrations._shared import default_clock
from tests import quick
from tests.campaigns.host_page import records
from tests.databases import mariadb, mysql, postgres, postgres_pair  # noqa: F401  # fixtures
from tests.reach import all_outcomes_reached

#: These tests change a process for good, so they run only if you name them. They call ``instrument``, configure Django, or start
#: gRPC, whose threads and garbage can make the forked child of a later test hang.
collect_ignore = ["instrument", "orms", "integrations/test_grpc.py"]

PLUGIN = "flocktime.testing.plugin"

#: What a developer's terminal or a CI service sets. It would change the output of commands, and requests would go to a proxy.
SURROUNDINGS = ("COLUMNS", "LINES", "FORCE_COLOR", "NO_COLOR", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "GRPC_PROXY")
#: If this variable shows that the tests run in a Kubernetes pod, ``instrument`` asks the real name server about host names.
POD_VARIABLE = "KUBERNETES_SERVICE_HOST"

#: The seed of everything drawn with ``rng``; ``--seed`` sets another one.
DEFAULT_SEED = 20260101


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("flocktime")
    group.addoption(
        "--campaign", action="store_true", help="run the long versions: millions of calls, fresh randomness"
    )
    group.addoption("--only", choices=["quick", "slow"], help="run only the tests of ./check, or only the others")
    group.addoption("--seed", type=int, default=None, help=f"seed of the random tests (default {DEFAULT_SEED})")


def pytest_configure(config: pytest.Config) -> None:
    try:
        from hypothesis import HealthCheck, settings
    except ModuleNotFoundError:
        raise pytest.UsageError("the tests need Hypothesis: pip install -e '.[testing]'") from None

    campaign = config.getoption("--campaign")
    common = settings(deadline=None, database=None, print_blob=True, suppress_health_check=[HealthCheck.too_slow])
    settings.register_profile("short", common, max_examples=60, derandomize=True)
    settings.register_profile("campaign", common, max_examples=2_000)
    settings.load_profile("campaign" if campaign else "short")
    # A shell starts what runs in its background deaf to Ctrl-C, and children would inherit that.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    # Installed, pytest finds the plugin by its entry point; run from the source tree, it is loaded here.
    plugins = config.pluginmanager
    if not plugins.hasplugin("flocktime") and not plugins.hasplugin(PLUGIN):
        plugins.import_plugin(PLUGIN)
    if hasattr(config.option, "maxworkerrestart"):  # A new worker of xdist would run a test that hangs again.
        config.option.maxworkerrestart = "0"


def pytest_runtest_setup(item: pytest.Item) -> None:
    """The long versions of the tests have no time limit."""
    if item.config.getoption("--campaign"):
        faulthandler.cancel_dump_traceback_later()


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep modules and collected tests, which stay until the end, away from the garbage collector.

    It would visit them again in each test that starts a collection.
    """
    gc.disable()
    result = yield
    gc.freeze()
    gc.enable()
    return result


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """The quick tests run without the packages that the other test modules import."""
    if quick.selection(config) == "quick" and quick.is_slow_path(collection_path):
        return True
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if only := quick.selection(config):
        items[:] = [test for test in items if quick.is_quick(test) == (only == "quick")]


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup() -> Generator[None, object, object]:
    return (yield from _skipped_without_core())


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call() -> Generator[None, object, object]:
    return (yield from _skipped_without_core())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, object, object]:
    with all_outcomes_reached():
        return (yield)


def _skipped_without_core() -> Generator[None, object, object]:
    """Skip tests that use flocks, host pages or the simulator where these are missing: host pages need a Linux kernel."""
    try:
        return (yield)
    except flocktime.PageError as refused:
        if refused.reason != "unsupported" or (sys.platform == "linux" and "QEMU" not in str(refused)):
            raise
        pytest.skip(str(refused))
    except flocktime.CompiledBackendRequired as missing:
        if flocktime.BACKEND == "compiled":
            raise
        pytest.skip(str(missing))


def pytest_report_header(config: pytest.Config) -> str:
    return f"flocktime: {flocktime.BACKEND} backend, seed {_seed(config)}, process {os.getpid()}"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if quick.is_default(config):
        terminalreporter.write_line(
            "Only the quick tests were selected. 'pytest tests' adds the slow tests, and './check all' runs all checks."
        )


def _seed(config: pytest.Config) -> int:
    given = config.getoption("--seed")
    if given is not None:
        return int(given)
    return int.from_bytes(os.urandom(4), "big") if config.getoption("--campaign") else DEFAULT_SEED


@pytest.fixture(scope="session")
def seed(pytestconfig: pytest.Config) -> int:
    """The seed of this run. Random under ``--campaign``, else always the same."""
    return _seed(pytestconfig)


@pytest.fixture
def rng(seed: int) -> Random:
    """Randomness that can be had again: the seed is among the captured output of a test that fails."""
    print(f"seed {seed}: run again with --seed {seed}")
    return Random(seed)


@pytest.fixture(autouse=True)
def _new_process_clock() -> None:
    """A buffer that an earlier test has left behind would keep that test's clock, with its frozen date or its epoch."""
    _process_clock._current = None
    default_clock.receivers.clear()
    default_clock._latest = None


@pytest.fixture(scope="session", autouse=True)
def _same_surroundings() -> None:
    """Tests and their processes do not depend on where they run. Only the output of pytest does."""
    for name in (*SURROUNDINGS, POD_VARIABLE):
        os.environ.pop(name, None)
        os.environ.pop(name.lower(), None)


@pytest.fixture(scope="session", autouse=True)
def _remove_shared_memory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """The memory of host pages would stay until the machine restarts."""
    yield
    if sys.platform != "linux":  # Only Linux has host pages.
        return
    for path in tmp_path_factory.getbasetemp().rglob("*"):
        if path.is_file() and path.stat().st_size == records.SIZE and (shared := records.memory(path)):
            shared.unlink()


@pytest.fixture(scope="session")
def campaign(pytestconfig: pytest.Config) -> bool:
    """True for the long versions."""
    return bool(pytestconfig.getoption("--campaign"))
