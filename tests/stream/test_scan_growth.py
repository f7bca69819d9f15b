"""The cost and the memory of a scan stay bounded if its keys or its states grow."""

import gc
import traceback
import weakref

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream._saving.format import decode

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
    monkeypatch.setattr("flocktime.stream._scan.key_steps._MOST_ALIVE", 3)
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


def test_a_saved_run_lists_a_finished_key_with_a_waiting_record():
    """A collector of 0.15.0 can take over during a rolling upgrade, and expects a state for each waiting record."""
    run = ORDERS.start()
    run.feed([event(100, kind="paid"), event(101, kind="paid")])
    run.tick(103)
    assert [key for key, *_ in decode(run.save())["windows"]["states"]] == ["a"]


def grow(text, _record):
    return text + "x" * 100, len(text) // 100


@pytest.mark.parametrize(
    ("received", "any_order", "expected"), [(200, False, [1]), (2000, False, []), (2000, True, [1])]
)
def test_a_delayed_record_never_restarts_an_expired_state(received, any_order, expected):
    """It continues the state. Once the state is freed, a record from before the expiry is late."""
    query = LIVE.scan(grow, by="key", initial="", expire=10, any_order=any_order)
    run = query.start()
    run.feed([event(1)])
    run.tick(received)
    state = run.save()
    assert (b"x" * 100 in state) == bool(expected)
    run = query.start(state=state)
    found = run.feed(event(at) | {"received": received} for at in (5, 20)) + run.finish()
    assert outputs(found) == [*expected, 0]


def stamped(second, received, key="a", epoch=0):
    return {"at": Timestamp(second * 10**6, epoch=epoch), "received": Timestamp(received * 10**6), "key": key}


STAMPED = fs.Stream(time="at", arrival="received", max_delay=2)


def test_a_forgotten_key_of_a_later_epoch_makes_no_new_key_late():
    """The new key's writer is still in the earlier epoch."""
    query = STAMPED.scan(lambda _, record: (None, record["key"]), by="key", expire=None)
    run = query.start()
    found = run.feed([stamped(10, 10, epoch=1), stamped(9000, 9030, "b")]) + run.finish()
    assert outputs(found) == ["a", "b"]


def test_a_delayed_copy_of_the_latest_event_is_late():
    """Its whole timestamp shows that the state includes it."""
    run = STAMPED.scan(grow, initial="", expire=None).start()
    assert reasons(run.feed([stamped(10, 10), stamped(10, 70)])) == [(1, "late")]


def test_a_failed_step_leaves_the_callers_exception_alone():
    """The scan runs in an ``except`` block, so that exception is the context of the step's exception."""

    def fail(detail):
        raise KeyError(detail)

    try:
        fail("kept")
    except KeyError as error:
        handled, run = error, ORDERS.start()
        found = run.feed([event(1)]) + run.finish()
    assert reasons(found) == [(0, "bad")]
    assert handled.__traceback__.tb_next.tb_frame.f_locals["detail"] == "kept"


@pytest.mark.parametrize(("at", "is_withheld"), [(15, True), (100, False)])
def test_failures_withhold_a_checkpoint_only_if_saved_states_were_involved(at, is_withheld):
    """Two malformed records of saved keys, and a good record of a new key. At 100 s, the saved states have expired."""
    query = LIVE.scan(track, by="key", expire=50)
    run = query.start()
    run.feed([event(1, "a", kind="placed"), event(1, "b", kind="placed")])
    run.tick(10)
    run = query.start(state=run.save())
    run.feed([event(at, "a"), event(at, "b"), event(at, "new", kind="placed")])
    run.tick(at + 3)
    assert bool(run._engine.windows.failures.objection()) == is_withheld
