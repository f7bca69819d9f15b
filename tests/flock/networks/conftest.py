"""The fixture ``network``. A test that uses it runs in a second pytest process, which has namespaces of its own."""

import functools
import os
import shutil
import subprocess
import sys

import pytest

import flocktime
from tests.flock.networks.hosts import Network

UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
#: The second process finds the id of its parent in this variable.
PARENT = "NETWORK_TEST_PARENT"
IS_ISOLATED = os.environ.get(PARENT) == str(os.getppid())


@functools.cache
def can_isolate():
    if not all(shutil.which(program) for program in ("unshare", "ip", "nft")):
        return False
    probe = "mount --bind /etc/hosts /etc/hosts; ip link add type bridge; ip link add type veth; nft add table probe"
    return subprocess.run([*UNSHARE, "sh", "-ec", probe], capture_output=True, check=False).returncode == 0


@pytest.fixture
def network(tmp_path, caplog):
    """An empty ``Network``. It disappears with the process, and so do its members."""
    if IS_ISOLATED:
        return Network(tmp_path, caplog)
    if flocktime.BACKEND == "pure":
        pytest.skip("needs the compiled backend")
    if not can_isolate():
        pytest.skip("needs user and network namespaces, iproute2 and nftables")
    return None


def pytest_pyfunc_call(pyfuncitem):
    """Start the second process instead of calling the test."""
    if IS_ISOLATED or "network" not in pyfuncitem.fixturenames:
        return None
    options = ["-q", "-rP", "-p", "no:cacheprovider", f"--basetemp={pyfuncitem.funcargs['tmp_path']}"]
    campaign = pyfuncitem.config.getoption("--campaign")
    if campaign:
        options.append("--campaign")
    result = subprocess.run(
        [*UNSHARE, sys.executable, "-P", "-m", "pytest", *options, f"{pyfuncitem.path}::{pyfuncitem.name}"],
        env=os.environ | {PARENT: str(os.getpid()), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        timeout=None if campaign else 300,
        check=False,
    )
    if result.returncode or "1 passed" not in result.stdout:
        pytest.fail(result.stdout + result.stderr, pytrace=False)
    print(result.stdout)
    return True
