"""A cluster and a Kafka broker for all tests with Apache Flink."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.kafka.conftest import broker, shared_broker  # noqa: F401  # fixtures

if TYPE_CHECKING:
    from tests.flink.clusters import Cluster


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One JobManager and two TaskManagers on loopback."""
    from tests.flink.clusters import started  # it needs PyFlink

    with started(tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture
def connector() -> Path:
    """Flink's Kafka connector, which ``./check flink`` downloads."""
    return Path(os.environ["FLINK_KAFKA_JAR"])
