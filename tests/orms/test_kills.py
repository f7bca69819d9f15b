"""Rings of three databases whose writers and readers are killed at random moments. ``--campaign`` runs 300 kills in each ring."""

from __future__ import annotations

import multiprocessing
import os
from contextlib import ExitStack
from random import Random

import django.db
import pytest
import sqlalchemy as sa

from tests.orms.sites import SITES, back_up, exchange
from tests.repository import ROOT

#: What a program retries: deadlocks, a locked SQLite file, and a key that another writer has just inserted.
RETRIED = (sa.exc.OperationalError, sa.exc.IntegrityError, django.db.OperationalError, django.db.IntegrityError)
OFFSETS_S = (-0.2, 0.2, 0.0, 3600, -3600)
PATIENCE_S = 120

#: A server with the imports done starts each process within milliseconds.
processes = multiprocessing.get_context("forkserver")
processes.set_forkserver_preload([__name__])


def work(own, previous, seed, steps) -> None:
    """Write to one database and pull from the previous one, until the process is killed. Each commit sends a byte."""
    rng = Random(seed)
    site, sender = SITES[own[0]](own[1], offset_s=rng.choice(OFFSETS_S)), SITES[previous[0]](previous[1])
    while True:
        try:
            if rng.random() < 0.3:
                site.pull(sender)
            else:
                with site.transaction():
                    for key in rng.sample(range(rng.choice([10, 1000])), 2):
                        if rng.random() < 0.2:
                            site.delete(str(key))
                        else:
                            site.put(str(key), f"{seed} {rng.random()}")
        except RETRIED:
            continue
        steps.send_bytes(b".")


class Worker:
    def __init__(self, own, previous, seed):
        self._steps, sending = processes.Pipe(duplex=False)
        self._process = processes.Process(target=work, args=(own, previous, seed, sending), daemon=True)
        self._process.start()
        sending.close()

    def kill_after(self, steps, seconds):
        """Raises ``EOFError`` if the process has failed."""
        try:
            for _ in range(steps):
                assert self._steps.poll(PATIENCE_S)
                self._steps.recv_bytes()
            self._process.join(seconds)
            assert self._process.exitcode is None
        finally:
            self._process.kill()
            self._process.join()
            self._steps.close()


@pytest.mark.parametrize(
    "ring",
    [
        [("sqlalchemy", "postgresql"), ("django", "mysql"), ("sqlalchemy", "sqlite")],
        [("django", "postgresql"), ("sqlalchemy", "mariadb"), ("django", "sqlite")],
        [("sqlalchemy", "mysql"), ("django", "mariadb"), ("django", "postgresql")],
    ],
    ids=lambda ring: "-".join(engine for _, engine in ring),
)
def test_no_row_differs(ring, open_site, rng, pytestconfig, tmp_path, monkeypatch) -> None:
    """Clocks are wrong by 0.2 s or an hour, and the first database is restored from a backup in between."""
    monkeypatch.setenv("PYTHONPATH", str(ROOT), prepend=os.pathsep)  # for the preloading
    sites = [open_site(*each) for each in ring]
    places = [(orm, site.url) for (orm, _), site in zip(ring, sites, strict=True)]

    def run(rounds):
        for _ in range(rounds):
            workers = [Worker(places[at % 3], places[at % 3 - 1], rng.getrandbits(32)) for at in range(4)]
            with ExitStack() as stack:
                for worker in rng.sample(workers, len(workers)):
                    stack.callback(worker.kill_after, rng.randint(1, 4), rng.uniform(0, 0.01))

    rounds = 25 if pytestconfig.getoption("--campaign") else 2
    run(rounds)
    restore = back_up(sites[0], tmp_path)
    run(rounds)
    restore()
    run(rounds)
    exchange(*sites)
    assert sites[0].versions() == sites[1].versions() == sites[2].versions()
    assert len(sites[0].versions()) > 10
