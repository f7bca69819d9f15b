"""Deployments in which some pods run the previous release, while all OS clocks are right.

These tests need a second interpreter, so they run only if you name this file. Each takes about three minutes::

    OLD_PYTHON=old/bin/python python -P -m pytest tests/flock/networks/mixed_versions.py -rP
"""

import os
import sys
from contextlib import closing

import pytest

from tests.flock.networks.deployment import BURST_S, Deployment

WATCH_S = 60


@pytest.fixture
def pythons():
    return {"old": os.environ["OLD_PYTHON"], "new": sys.executable}


@pytest.mark.parametrize(("first", "later"), [("new", "old"), ("old", "new")])
def test_a_scale_out(network, tmp_path, pythons, first, later):
    """A lone pod passes on none of its drift to pods of the other version."""
    with closing(Deployment(network, tmp_path)) as deployment:
        deployment.add(pythons[first], ppm=150, burst_s=BURST_S)
        deployment.finish("alone", after_s=BURST_S + 3)
        deployment.add(pythons[later])
        deployment.add(pythons[later])
        deployment.finish("scale-out", after_s=WATCH_S)
        deployment.roll(pythons[later])
        deployment.finish("rolling update", after_s=WATCH_S)
    assert max(deployment.worst_ms.values()) <= 10


def test_an_upgrade_and_a_downgrade(network, tmp_path, pythons):
    """Three pods stay within 10 ms of the OS clock during a rolling update to this version and back."""
    with closing(Deployment(network, tmp_path)) as deployment:
        for ppm in (30, -20, 10):
            deployment.add(pythons["old"], ppm=ppm)
        deployment.finish("before", after_s=20)
        deployment.roll(pythons["new"])
        deployment.finish("upgrade", after_s=WATCH_S)
        deployment.roll(pythons["old"])
        deployment.finish("downgrade", after_s=WATCH_S)
    assert max(deployment.worst_ms.values()) <= 10


@pytest.mark.parametrize(("stays", "leaves"), [("new", "old"), ("old", "new")])
def test_a_scale_in(network, tmp_path, pythons, stays, leaves):
    """For two minutes after a short-lived peer has left, a pod stays within 10 ms of the OS clock."""
    with closing(Deployment(network, tmp_path)) as deployment:
        deployment.add(pythons[stays], ppm=30)
        deployment.finish("alone", after_s=10)
        deployment.add(pythons[leaves], ppm=-20)
        deployment.finish("pair", after_s=30)
        deployment.remove(1)
        deployment.finish("first minute after the scale-in", after_s=WATCH_S)
        deployment.finish("second minute after the scale-in", after_s=WATCH_S)
    assert max(deployment.worst_ms.values()) <= 10
