"""Flink tables on new Kafka topics, for tests that declare their own input."""

from uuid import uuid4

from tests.flink.clusters import environment
from tests.flink.topics import rows


class Tables:
    """The input topics ``web`` and ``app``, and the topics of the results and asides. The results are counts by key."""

    def __init__(self, cluster, broker, connector):
        self.cluster = cluster
        self.broker = broker
        self.prefix = uuid4().hex
        self.web, self.app = f"{self.prefix}-in-web", f"{self.prefix}-in-app"
        self._connector = connector
        for topic in self.web, self.app, f"{self.prefix}-results", f"{self.prefix}-asides":
            broker.create(topic)

    def declare(self, columns, options, *, ends=True, name="records", **settings):
        """Return an environment with the three tables. With ``ends``, a job reads only the messages that exist at its start."""
        flink = environment(self.cluster, 1, **{"pipeline.jars": self._connector.as_uri(), **settings})
        scan = {"scan.startup.mode": "earliest-offset", "properties.group.id": self.prefix}
        if ends:
            scan["scan.bounded.mode"] = "latest-offset"
        flink.execute_sql(f"CREATE TABLE {name} ({columns}) {self._with(scan | options)}")
        upserts = {"connector": "upsert-kafka", "topic": f"{self.prefix}-results", "key.format": "json"}
        results = "`key` STRING, window_start BIGINT, n BIGINT, PRIMARY KEY (`key`, window_start) NOT ENFORCED"
        flink.execute_sql(f"CREATE TABLE results ({results}) {self._with(upserts)}")
        asides = "`partition` INT, `offset` BIGINT, reason STRING"
        flink.execute_sql(f"CREATE TABLE asides ({asides}) {self._with({'topic': f'{self.prefix}-asides'})}")
        return flink

    def counts(self):
        """The latest result of each key and window start."""
        return {(row["key"], row["window_start"]): row["n"] for row in rows(self.broker, f"{self.prefix}-results")}

    def asides(self):
        return rows(self.broker, f"{self.prefix}-asides")

    def _with(self, options):
        common = {"connector": "kafka", "properties.bootstrap.servers": self.broker.address, "value.format": "json"}
        pairs = ", ".join(f"'{key}' = '{value}'" for key, value in (common | options).items())
        return f"WITH ({pairs})"
