"""Three databases with random valid writes, skewed clocks and interrupted pulls. ``--campaign`` runs 200 histories."""

from __future__ import annotations

from contextlib import ExitStack, closing
from random import Random

import pytest

from tests.orms.histories.history import History
from tests.orms.histories.replicas import REPLICAS


@pytest.fixture
def new_replicas(new_database, orm, rng):
    """A function that opens three empty replicas on an engine."""
    with ExitStack() as stack:

        def open_new(engine_name, **options):
            kind = REPLICAS[orm]
            models = kind.build_models(lambda: rng.getrandbits(31), **options)
            replicas = [stack.enter_context(closing(kind(new_database(engine_name), models))) for _ in range(3)]
            for replica in replicas:
                replica.create_tables()
            return replicas

        yield open_new


def pytest_generate_tests(metafunc):
    """Each history is a test, so that it can be run again alone."""
    if metafunc.config.getoption("--campaign"):
        sizes = {"sqlite": 38, "postgresql": 3, "postgresql_deferred": 3, "mariadb": 3, "mysql": 3}
        cases = [(setup, writers, at) for setup, size in sizes.items() for writers in (1, 3) for at in range(size)]
    else:
        cases = [("sqlite", 1, 0), ("sqlite", 3, 0), ("sqlite", 3, 1)]
    metafunc.parametrize(("setup", "writers", "number"), cases)


def test_a_random_history(new_replicas, rng, seed, orm, setup, writers, number):
    """No valid write is refused. Once real collisions are cured, no pull stops, and all databases have each last write."""
    rng.seed(f"{seed} {orm} {setup} {writers} {number}")
    replicas = new_replicas(setup.removesuffix("_deferred"), deferred=setup.endswith("_deferred"))
    history = History(replicas, Random(rng.random()), writers)
    try:
        history.run()
    finally:
        print(*history.steps, sep="\n")
