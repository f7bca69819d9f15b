"""A loop with ``write`` crashes at each point, and displaced owners keep writing."""

import pytest

pytest.importorskip("confluent_kafka")

import flocktime.stream as fs
from tests.kafka_fake import sessions as kafka
from tests.tables.histories import random_histories, stored_rows


def take_rows(database):
    rows = stored_rows(database)
    database.sql("DELETE FROM results")
    return rows


def pieces(panes, random):
    """Lists of any length, because ``write`` drops the panes that are replaced within a list."""
    size = random.choice([2, 7, 30, 10_000])
    return [panes[first : first + size] for first in range(0, len(panes), size)]


def test_three_owners_of_a_kafka_partition(database, rng, campaign):
    """The table is right after a takeover at any commit, also if the partition ends in silence."""
    table = database.table()
    for number, history in enumerate(random_histories(database, rng, campaign)):
        expected, log = history.right_rows(), history.log if number % 2 else history.log[:-1]
        first, commits = history.on_kafka(log, kafka.NO_COMMIT, 1)
        for commit, of_first in commits[:-1]:
            second, later_commits = history.on_kafka(log, commit, 9)
            later_commit, of_second = history.random.choice(later_commits[:4])
            third, _ = history.on_kafka(log, later_commit, 9)
            written = history.interleaved((first, of_first), (second, of_second), (third, len(third)))
            for panes in pieces(written, history.random):
                table.write((0, panes))
            assert take_rows(database) == expected


def test_two_owners_of_a_saved_run(database, rng, campaign):
    """The table is right after a restart from any saved state, and a batch gives the same table."""
    table = database.table()
    for history in random_histories(database, rng, campaign):
        expected, query = history.right_rows(), history.query(history.random.choice([None, fs.Count(1), fs.Every(2)]))
        run, first, states = query.start(stamped=True), [], []
        for entry in history.log:
            states.append((run.save(), len(first)))
            first += history.feed(run, [entry])
        database.table(run=None).replace(first)
        assert take_rows(database) == expected
        for position, (state, of_first) in enumerate(states):
            second = history.feed(query.start(stamped=True, state=state), history.log[position:])
            for panes in pieces(history.interleaved((first, of_first), (second, len(second))), history.random):
                table.write(panes)
            assert take_rows(database) == expected
