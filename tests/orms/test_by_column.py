"""``sync_by_column``: each cell ends with its latest write, whichever way the batches travel."""

from __future__ import annotations

import pytest

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError
from flocktime.testing import SkewedSource
from tests.orms.sites import SITES

CELLS = "SELECT id, password, login, deleted FROM accounts ORDER BY id"


def exchange(sites, model="Account"):
    while sum(receiver.pull(sender, model) for receiver in sites for sender in sites if receiver is not sender):
        pass


def cells(site):
    return {key: {"password": one, "login": other, "deleted": bool(gone)} for key, one, other, gone in site.sql(CELLS)}


def test_each_cell_has_its_latest_write(open_site, engine_name, rng):
    """Both ORMs write and delete, and batches are delayed, repeated and forwarded. One clock makes the latest write known."""
    clock = Clock()
    sites = [open_site(orm, engine_name, clock=clock) for orm in SITES] + [open_site("django", "sqlite", clock=clock)]
    for site in sites:
        site.create("Account")
    expected = {key: {"password": "first", "login": "first", "deleted": False} for key in "abc"}
    for key, values in expected.items():
        sites[0].save("Account", id=key, **values)
    exchange(sites)
    batches = []
    for step in range(60):
        site, key, name = rng.choice(sites), rng.choice("abc"), rng.choice(["password", "login", "deleted"])
        expected[key][name] = rng.random() < 0.5 if name == "deleted" else rng.choice([None, f"{step}"])
        site.update("Account", key, **{name: expected[key][name]})
        if rng.random() < 0.4:
            batches.append(site.changes(0, "Account"))
            rng.choice(sites).apply(rng.choice(batches), model="Account")
    exchange(sites)
    assert [cells(site) for site in sites] == 3 * [expected]


def test_the_cells_of_a_statement_get_the_version_of_its_row(open_site, orm, engine_name):
    """So they win or lose together, even if a fast clock has written only one of them before."""
    site = open_site(orm, engine_name)
    site.create("Account")
    site.save("Account", id="a")
    for clock in (site.clock, Clock(source=SkewedSource(300)), site.clock, site.clock):
        site.clock = clock
        site.update("Account", "a", password="earlier")
        ((before,),) = site.sql("SELECT sync_version FROM accounts")
        site.update("Account", "a", password="both", login="both")
        (versions,) = site.sql("SELECT sync_version, sync_version_password, sync_version_login FROM accounts")
        (after,) = set(map(bytes, versions))
        assert after > bytes(before)


@pytest.mark.parametrize("first", [{"arrives": 8}, {"pays": 8}])
def test_a_merge_keeps_the_constraints_of_the_model(open_site, orm, engine_name, first):
    """Columns that constraints tie together come from one write. Other columns still merge."""
    clock = Clock()
    sites = eu, us = [open_site(orm, engine_name, clock=clock) for _ in range(2)]
    for site in sites:
        site.create("Stay")
    eu.save("Stay", id="a", arrives=1, leaves=10, pays=1)
    exchange(sites, "Stay")
    eu.update("Stay", "a", guest="kept", **first)
    us.update("Stay", "a", leaves=3)
    exchange(sites, "Stay")
    assert [site.sql("SELECT arrives, leaves, pays, guest FROM stays") for site in sites] == 2 * [[(1, 3, 1, "kept")]]


def test_a_merge_does_not_undo_the_write_of_an_old_process(open_site, orm):
    """During a deployment, such a process raises only the version of the row."""
    clock = Clock()
    sites = eu, us, asia = [open_site(orm, "sqlite", clock=clock) for _ in range(3)]
    for site in sites:
        site.create("Account")
    eu.save("Account", id="a")
    exchange(sites)
    us.update("Account", "a", password="new")
    asia.update("Account", "a", login="today")
    eu.sql("UPDATE accounts SET deleted = 1, sync_position = NULL, sync_version = :now", now=clock.now().to_bytes())
    exchange([us, asia])
    exchange(sites)
    assert [cells(site) for site in sites] == 3 * [{"a": {"password": "new", "login": "today", "deleted": True}}]


def test_a_row_from_a_peer_without_the_option_counts_as_a_whole(open_site, orm):
    """A queue may still contain such batches."""
    site = open_site(orm, "sqlite")
    site.create("Account")
    earlier = site.clock.now()
    site.save("Account", id="a", password="own", login="own")
    for version, winner in ((earlier, "own"), (site.clock.now(), "sent")):
        row = {"id": "a", "password": "sent", "login": "sent", "deleted": False, "sync_version": str(version)}
        site.apply({"format": 1, "table": "accounts", "rows": [row]}, model="Account")
        assert cells(site) == {"a": {"password": winner, "login": winner, "deleted": False}}


def test_rows_from_before_the_option(open_site, orm):
    """Their cells have no versions, so they follow the row until they are written."""
    sites = eu, us = open_site(orm, "sqlite"), open_site(orm, "sqlite")
    for site, password in ((eu, "older"), (us, "newer")):
        site.create("Account")
        site.save("Account", id="a", password=password, login="never")
        site.sql("UPDATE accounts SET sync_version_password = NULL, sync_version_login = NULL")
    exchange(sites)
    eu.update("Account", "a", login="today")
    us.update("Account", "a", deleted=True)
    exchange(sites)
    assert cells(eu) == cells(us) == {"a": {"password": "newer", "login": "today", "deleted": True}}


def test_a_peer_without_the_option_refuses(open_site, orm):
    """It would overwrite whole rows."""
    site = open_site(orm, "sqlite")
    site.create("Account")
    site.save("Account", id="a")
    batch = site.changes(0, "Account")
    assert batch["format"] == 2
    with pytest.raises(ReplicationError, match="Set sync_by_column = True"):
        site.apply({**batch, "table": "notes"})
