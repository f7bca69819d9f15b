"""In random histories, each view that ``flocktime compare`` accepts equals a count of the events that were sent."""

import json
import re
from collections import Counter, defaultdict
from datetime import UTC, datetime, timedelta
from itertools import cycle, islice

import pytest

from flocktime.cli.main import main
from tests.compare.histories import PER_MS, History
from tests.compare.model import Truth, Window
from tests.reach import sometimes

START = datetime.fromtimestamp(0, UTC)
MILLISECOND = timedelta(milliseconds=1)
SORTS = ["ordinary", "stopped", "ordinary", "busy", "ordinary"]
FEATURES = [
    *("Redis", "Kafka", "tumbling", "sliding", "calendar", "session", "a unit", "another epoch"),
    *("trimming", "deleted messages", "an emptied Redis", "a failover", "a recreated topic"),
    *("a kill of the old collector", "a kill of the new collector", "a reset after RecordsDeleted"),
    *("an idle partition", "an unused partition", "a stopped collector"),
]


class Trial:
    """One history, with the command's answers. Times are in milliseconds, and a cut can have a fraction."""

    def __init__(self, history, database, capsys, *, stops_new=False):
        self.history = history
        self._stops_new = stops_new
        self._database = database
        self._capsys = capsys

    def play(self):
        """Return each cut with the command's answer, and with the faults of its view."""
        history = self.history
        self._run_both_queries()
        if self._stops_new:
            history.stop_new_collector()
        answers = self._ask()
        self._closed = {row[0] for row in self._rows("old", "kind <> 'early'")}
        self._stored = {name: {row[0] for row in self._rows(name)} for name in ("old", "new")}
        for _ in range(2):
            history.step(["new"])
        history.finish("new")
        self.truth = Truth(history.rules["old"], history.rules["new"], history.events)
        # The old collector has not run since the command has answered.
        stopped = {cut: self._faults(cut, found) for cut, found in answers.items() if found["may_old_stop"]}
        history.finish("old")
        return [(cut, found, stopped.get(cut) or self._faults(cut, found)) for cut, found in answers.items()]

    def _run_both_queries(self):
        history = self.history
        random = history.random
        history.follow("old")
        for names, chance_of_fault in (["old"], 0.4), (["old", "new"], 0.2):
            for _ in range(random.randint(2, 4)):
                history.step(names)
                if random.random() < chance_of_fault:
                    history.fault(names)
        # A collector can report a loss only once it has run again. The command warns of a collector that has stopped.
        for name in random.sample(["old", "new"], 2):
            history.follow(name)
        for _ in range(random.randint(1, 5)):
            history.step(["old", "new"])
        if random.random() < 0.8:
            history.follow("new")

    def _ask(self):
        history = self.history
        found = self._compare()
        printed = {_ms(found[name]) for name in ("earliest_cut", "latest_cut") if found[name]}
        ends = {window.end for rules in history.rules.values() for window in rules.count(history.events)}
        ends = sorted(end for end in ends if end <= history.now)
        cuts = printed | set(history.random.sample(ends, min(len(ends), 10)))
        answers = {cut: self._compare("--at", _date(cut).isoformat()) for cut in sorted(cuts)}
        for cut in printed:
            assert answers[cut]["problem"] is None, "a printed cut is refused"
        return answers

    def _compare(self, *arguments):
        code = main(["compare", self._database.url, "old", "new", "--json", *arguments])
        found = json.loads(self._capsys.readouterr().out)
        assert code == (found["problem"] is not None)
        return found

    def _faults(self, cut, found):
        """Return each difference between a view and the truth. A refused cut has no SQL, so its view is made here."""
        if vanished := self._vanished(cut):
            return [("loses at the switch", window) for window in vanished]
        per_key = is_per_key(found)
        if found["sql"]:
            self._database.sql(found["sql"])
            rows = self._rows("new_view")
            self._database.sql("DROP VIEW new_view")
        else:
            rows = [row for row in self._rows("old") if row[0].end <= cut]
            rows += [row for row in self._rows("new") if row[0].end > cut]
        stored = {window for window, _, _ in rows}
        omitted = {each for each in self.truth.old if each.end <= cut and each not in stored and self._is_excused(each)}
        if not self.truth.is_seamless(cut, omitted, per_key=per_key):
            return ["the windows do not fit together"]
        shown = Counter(rows)
        windows = self.truth.windows(cut, per_key=per_key)
        right = Counter((window, len(events), sum(each.id for each in events)) for window, events in windows.items())
        differences = [("lacks", *row) for row in right - shown] + [("has", *row) for row in shown - right]
        return [each for each in differences if each[1].end > cut or not self._is_excused(each[1])]

    def _vanished(self, cut):
        """Return the windows after the cut that only the old table had at the switch, although both queries had closed them."""
        old = self.history.rules["old"]
        new = self.history.rules["new"]
        vanished = []
        for window in self._closed - self._stored["new"]:
            events = self.truth.new.get(window)
            if window.end <= cut or not events or any(each.arrival >= window.end + new.delay for each in events):
                continue
            # The last character of a user is its partition.
            last_end = max(each.end for each in self._closed if each.user[-1] == window.user[-1])
            if window.end + new.delay <= last_end + old.delay:
                vanished.append(window)
        return vanished

    def _is_excused(self, window):
        if self._is_destroyed(window):
            return True
        if window in self.truth.old or self.history.rules["old"].kind != "session":
            return window in self.truth.old and self._may_be_omitted(window)
        # If a stored session grows near a loss, the collector omits the correction, and the earlier row stays.
        return window in self._stored["old"] and any(
            other.user == window.user
            and other.start <= window.start
            and window.end <= other.end
            and self._may_be_omitted(other)
            for other in self.truth.old
        )

    def _may_be_omitted(self, window):
        """Whether this old window was unfinished at a loss, and starts so early that it could contain a destroyed event.

        A collector cannot know the keys and times of destroyed events, so it stores no further result for such a window.
        """
        history = self.history
        rules = history.rules["old"]
        partition = self.truth.old[window][0].partition
        reach = rules.lead
        if rules.kind == "session":
            reach += rules.size
        for loss in history.losses:
            last = loss.events[-1]
            if last.partition != partition or window.end + rules.keep <= loss.old_read_until:
                continue
            later = (each.arrival for each in history.events[last.id :] if each.partition == partition)
            lost_until = next(later, history.now)
            if not history.is_redis:
                # Kafka's timestamps can be out of order. After a restart, their only bound is the committed log clock.
                lost_until += rules.keep
                if last.arrival + rules.lead + rules.size + rules.keep > loss.old_read_until:
                    lost_until = max(lost_until, loss.time)
            if window.start <= lost_until + reach:
                return True
        return False

    def _is_destroyed(self, window):
        """Whether the source has destroyed an event of this old window, before the old collector had finished the window."""
        rules = self.history.rules["old"]
        for other, events in self.truth.old.items():
            # The remaining events of a session can form several shorter sessions.
            overlaps = other.user == window.user and other.start < window.end and window.start < other.end
            if other == window or (overlaps and rules.kind == "session"):
                for loss in self.history.losses:
                    if other.end + rules.keep > loss.old_read_until and set(events) & set(loss.events):
                        return True
        return False

    def _rows(self, table, condition="TRUE"):
        rows = []
        unit = self.history.unit
        select = f"SELECT key, window_start, window_end, CAST(value AS text) FROM {table} WHERE {condition}"
        for key, *bounds, text in self._database.sql(select):
            start, end = (round(float(each) / PER_MS[unit]) if unit else _ms(each) for each in bounds)
            value = json.loads(text)
            rows.append((Window(key, start, end), value["n"], value["ids"]))
        return rows


def is_per_key(found):
    return "NOT EXISTS" in (found["sql"] or "")


def _ms(date):
    return (datetime.fromisoformat(str(date)) - START) / MILLISECOND


def _date(ms):
    return START + timedelta(microseconds=round(1000 * ms))


def note_features(trial, outcomes):
    """A feature counts only in a history that has an accepted cut."""
    history = trial.history
    old = history.rules["old"]
    new = history.rules["new"]
    counted = [(window, event) for window, events in trial.truth.new.items() for event in events]
    wanted = {each for each in history.events if new.wants(each.id) and each.at <= each.arrival}
    may_stop = {found["may_old_stop"] for _, found, _ in outcomes if found["problem"] is None}
    reached = {feature: feature in history.features for feature in FEATURES} | {
        "the old collector may stop": True in may_stop,
        "the old collector must continue": False in may_stop,
        "a wrong cut is refused": any(found["problem"] and faults for _, found, faults in outcomes),
        "a cut per key": any(is_per_key(found) for _, found, _ in outcomes),
        "a changed filter": old.omits != new.omits,
        "a changed size": old.size != new.size and old.kind != "session",
        "a changed gap": old.size != new.size and old.kind == "session",
        "a late event that is counted": any(event.arrival >= window.end + new.delay for window, event in counted),
        "a late event that is rejected": wanted - {event for _, event in counted},
        "a clock that is ahead": any(event.at > event.arrival for _, event in counted),
    }
    for feature, has_happened in reached.items():
        sometimes(may_stop and has_happened, feature)


@pytest.mark.slow
def test_each_accepted_view_equals_a_count_of_the_events(database, rng, campaign, capsys):
    """The count uses none of flocktime's windows. The test prints how many right cuts were refused."""
    counts = {"sqlite": (70, 400), "postgresql": (5, 40)}[database.kind]
    tallies = defaultdict(Counter)
    causes = Counter()
    wrong = []
    for sort in islice(cycle(SORTS), counts[campaign]):
        seed = rng.getrandbits(32)
        for table in "old", "new", "flocktime_progress", "flocktime_checkpoints":
            database.sql(f"DROP TABLE IF EXISTS {table}")
        with pytest.MonkeyPatch.context() as monkeypatch:
            history = History(seed, database, monkeypatch, is_busy=sort == "busy")
            trial = Trial(history, database, capsys, stops_new=sort == "stopped")
            try:
                outcomes = trial.play()
            except Exception as error:
                error.add_note(f"{sort} history {seed}")
                raise
        for cut, found, faults in outcomes:
            is_accepted = found["problem"] is None
            for name in sort, "all":
                tallies[name]["accepted" if is_accepted else "refused", "wrong" if faults else "right"] += 1
            if is_accepted and faults:
                wrong.append(f"{sort} history {seed}, cut {cut}: {faults[:3]}")
            if not is_accepted and not faults:
                causes[re.sub(r"\d[\d:.TZ,-]*|'\w+'", "_", found["problem"])[:70]] += 1
        sometimes(any(found["problem"] is None for _, found, _ in outcomes), "a cut is accepted")
        if database.kind == "sqlite":  # PostgreSQL gets too few histories to reach everything.
            note_features(trial, outcomes)
    for name, tally in tallies.items():
        right = tally["refused", "right"] + tally["accepted", "right"]
        print(f"{name}: {tally['refused', 'right'] / max(right, 1):.0%} of the right cuts were refused, {dict(tally)}")
    print("right cuts were refused because:", *causes.most_common(12), sep="\n")
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("seed", [151, 180])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_failover_that_also_loses_the_checkpoint(database, monkeypatch, capsys, seed):
    """The collector starts again at the oldest entry, but its gap ends only after the lost entries."""
    history = History(seed, database, monkeypatch)
    outcomes = Trial(history, database, capsys).play()
    assert "a failover" in history.features
    assert [cut for cut, found, faults in outcomes if faults and found["problem"] is None] == []


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_an_old_session_that_overlaps_an_omitted_new_session(database, monkeypatch, capsys):
    """A cut between the ends of these two sessions would leave their common events out of the view."""
    outcomes = Trial(History(3998686770, database, monkeypatch), database, capsys).play()
    assert any(found["problem"] is None for _, found, _ in outcomes)
    assert [cut for cut, found, faults in outcomes if faults and found["problem"] is None] == []


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_recreated_topic_that_is_still_empty(database, monkeypatch, capsys):
    """Both log clocks are 0, as in an unused partition, but the new table lacks events of the earlier topic."""
    history = History(1390825161, database, monkeypatch)
    outcomes = Trial(history, database, capsys).play()
    assert "a recreated topic" in history.features
    assert [cut for cut, found, faults in outcomes if faults and found["problem"] is None] == []
