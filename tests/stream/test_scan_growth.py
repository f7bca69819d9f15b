"""The cost and the memory of a scan stay bounded if its keys or its states grow."""

import gc
import traceback
import weakref

import pytest

import flocktime.stream as fs

LIVE = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)


def event(at, key="a", **fields):
    return {"at": at, "received": at, "key": key, **fields}


def outputs(outcomes):
    return [each for pane in outcomes if isinstance(pane, fs.Pane) for each in pane.value["outputs"]]


def reasons(outcomes):
    return [(each.position, each.reason) for each in outcomes if isinstance(each, fs.Aside)]


def track(_order, record):
    return (None if record["kind"] == "paid" else "open"), record["kind"]


ORDERS = LIVE.scan(track, by="key", expire=None)


def test_a_finished_key_frees_its_place():
    """It no longer counts towards ``max_open``, and no saved run contains it after the horizon."""
    run = ORDERS.start(max_open=10)
    empty = len(run.save())
    found = run.feed(event(at, at // 2, kind="paid" if at % 2 else "placed") for at in range(1000)) + run.tick(1010)
    assert (len(outputs(found)), reasons(found), run.report().open) == (1000, [], 0)
    run.tick(1010 + 4100)
    assert len(run.save()) < empty + 100


def test_a_delayed_record_does_not_reopen_a_finished_key():
    """Also after a restore. A delayed record of a new key is accepted."""
    run = ORDERS.start()
    run.feed([event(5, kind="paid")])
    run.tick(3000)
    delayed = [event(4, key, kind="placed") | {"received": 3000} for key in "ab"]
    run = ORDERS.start(state=run.save())
    assert reasons(run.feed(delayed)) == [(1, "late")]
    assert [pane.key for pane in run.finish()] == ["b"]


def test_a_finished_key_begins_with_a_changed_initial():
    """Its state ``None`` would make the new step fail."""
    run = ORDERS.start()
    run.feed([event(5, kind="paid"), event(20, "b", kind="paid")])
    run = LIVE.scan(lambda state, _: (state, state), by="key", initial="new", expire=None).start(state=run.save())
    assert outputs(run.feed([event(30)]) + run.finish()) == ["new", "new"]


def test_a_warning_precedes_the_limit(caplog):
    """It appears once, while there is still room."""
    run = ORDERS.start(max_open=100)
    run.feed(event(1, key, kind="placed") for key in range(80))
    assert not caplog.records
    assert not run.feed(event(1, key, kind="placed") for key in range(80, 100))
    [warning] = caplog.messages
    assert "80 keys" in warning
    assert "max_open=100" in warning


class Visitors:
    """A large state that counts its pickles, and whose copies can be counted."""

    pickles = 0
    copies = weakref.WeakSet()  # noqa: RUF012

    def __init__(self, names):
        self.names = names
        self.copies.add(self)

    def __reduce__(self):
        Visitors.pickles += 1
        return Visitors, (self.names,)


def visit(visitors, record):
    visitors.names.append(record["name"])
    if record["name"] == "missing":
        visitors.missing += 1
    if record["name"] == "wrapped":
        try:
            visitors.missing += 1
        except AttributeError as error:
            raise ValueError("wrapped") from error
    if record["name"] == "unpicklable":
        visitors.names.append(lambda: None)
    return visitors, len(visitors.names)


def visits(size=5000):
    return LIVE.scan(visit, initial=Visitors([f"old {number}" for number in range(size)]), expire=None)


def test_a_large_state_is_rarely_pickled(monkeypatch):
    """Pickling it after each window would take quadratic time."""
    run = visits().start()
    monkeypatch.setattr(Visitors, "pickles", 0)
    found = run.feed(event(at, name="new") for at in range(400)) + run.finish()
    assert outputs(found) == list(range(5001, 5401))
    assert Visitors.pickles <= 1


def test_only_so_many_large_states_stay_unpickled(monkeypatch):
    """An object needs far more memory than its pickle."""
    monkeypatch.setattr("flocktime.stream._scan.scanned._MOST_ALIVE", 3)
    initial = Visitors([f"old {number}" for number in range(500)])
    run = LIVE.scan(visit, by="key", initial=initial, expire=None).start()
    gc.collect()
    before = len(Visitors.copies)
    found = run.feed(event(at, at % 10, name="new") for at in range(20)) + run.tick(30)
    assert outputs(found) == [501] * 10 + [502] * 10
    assert len(Visitors.copies) <= before + 3


@pytest.mark.parametrize("name", ["missing", "wrapped"])
def test_the_error_of_a_failed_step_keeps_no_state(name):
    """The state omits the failed records, and the traceback still shows the line that has failed."""
    run = visits().start()
    gc.collect()
    before = len(Visitors.copies)
    found = run.feed(event(at, name=name if at % 2 else "new") for at in range(20)) + run.tick(30)
    assert outputs(found) == list(range(5001, 5011))
    errors = [each.error for each in found if isinstance(each, fs.Aside)]
    assert [traceback.extract_tb(error.__traceback__)[-1].name for error in errors] == ["visit"] * 10
    gc.collect()
    assert len(Visitors.copies) <= before + 1


def test_a_record_that_makes_a_large_state_unpicklable_is_undone():
    """The run can be saved, and the state keeps the records before and after that record."""
    run = visits().start()
    run.feed(event(10 * at, name=name) for at, name in enumerate(["new", "unpicklable", "new", "new"]))
    run = visits().start(state=run.save())
    found = run.finish()
    assert (reasons(found), outputs(found)) == ([(1, "bad")], [5003])
