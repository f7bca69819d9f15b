"""A fake Kafka topic in simulated time, with the collectors of several queries, and the command that compares their tables."""

import json
from datetime import UTC, datetime
from types import SimpleNamespace

import flocktime.stream as fs
from flocktime.cli.main import main
from flocktime.stream.kafka import _reader
from flocktime.stream.kafka._scanning import collector
from tests.kafka_fake.cluster import START_MS, Cluster

MINUTES = fs.Tumbling(60)


def counts(window=MINUTES, *, without=None, unit=None, lateness=0):
    """A query that counts the messages of each user, apart from the user ``without``."""
    stream = fs.Stream(unit=unit, max_delay=1, max_lead=1).filter(lambda event: event["user"] != without)
    return stream.window(window, by="user", lateness=lateness).agg(n=fs.count())


def at(second):
    """The time that is this many seconds after 12:00, as the command prints it."""
    return datetime.fromtimestamp(START_MS / 1000 + second, UTC).isoformat().replace("+00:00", "Z")


class Topic:
    def __init__(self, database, monkeypatch, capsys):
        self.database = database
        self._monkeypatch = monkeypatch
        self._capsys = capsys
        self._commits = {}
        #: The collectors' wall clock stands at the latest message, in seconds after 12:00.
        self.now = 0
        self.create(partitions=1)
        for module in _reader, collector:
            monkeypatch.setattr(module, "time", SimpleNamespace(time=lambda: START_MS / 1000 + self.now))

    def create(self, partitions):
        self.cluster = Cluster(self._monkeypatch, partitions)

    def send(self, seconds, users=("ann", "bot"), partition=0):
        for second in seconds:
            self.now = max(self.now, second)
            for user in users:
                self.cluster.send(second, partition, user=user)

    def follow(self, name, query=None, seconds=7, **options):
        self.cluster.config["group.id"] = name
        self.cluster.commits = self._commits.setdefault(name, {})
        with fs.Table(self.database.url, name) as table:
            table.follow(self.cluster.results(query or counts(), seconds, aside=id, **options))

    def change_query(self, old=None, new=None):
        """Run both queries on ten minutes of messages. Kafka deletes the first two minutes before the new query starts."""
        self.send(range(0, 610, 10))
        self.follow("old", old)
        self.cluster.oldest[0] = 24
        self.follow("new", new or counts(without="bot"))

    def run(self, *arguments):
        """Return the exit code and the output of ``flocktime compare``."""
        try:
            code = main(["compare", *arguments])
        except SystemExit as end:
            code = end.code
        printed = self._capsys.readouterr()
        return code, printed.out + printed.err

    def compare(self, second=None, tables=("old", "new")):
        """Return the JSON of a comparison. ``second`` is the cut."""
        cut = [] if second is None else ["--at", at(second)]
        code, text = self.run(self.database.url, *tables, "--json", *cut)
        assert code in (0, 1), text
        found = json.loads(text)
        assert code == found["exit_code"] == (found["problem"] is not None)
        assert found["sql"] is None or code == 0
        return found

    def switch(self, second, tables=("old", "new")):
        """Execute the SQL that the command prints for a cut."""
        found = self.compare(second, tables)
        assert found["problem"] is None
        for statement in found["sql"].split(";")[:-1]:
            self.database.sql(statement)

    def rows_by_user(self, view):
        return dict(self.database.sql(f"SELECT key, count(*) FROM {view} GROUP BY key"))
