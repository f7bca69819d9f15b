"""A damaged checkpoint, in Redis or in the table of ``follow``. Each test also follows the error's remedy."""

import shlex
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime.stream.redis import results
from tests.redis_streams.collecting import CHECKPOINT, PAST, fill
from tests.tables.storage import FOLLOWED

redis = pytest.importorskip("redis")

MINUTES = fs.Stream().window(fs.Tumbling(60)).agg(n=fs.count())


def source(client, last_id):
    """The results of a collector that stops once its checkpoint includes this entry."""
    stop = SimpleNamespace(is_set=lambda: client.hget(CHECKPOINT, "cursor") == last_id)
    return results(MINUTES, client, "events", name="test", retention=None, stop=stop)


def checkpoint(client):
    return client.hmget(CHECKPOINT, "version", "state", "cursor", "position", "clock", "partial_until", "followed")


@pytest.mark.parametrize(
    ("fields", "place"),
    [
        ({"version": "x"}, "field version"),
        ({"clock": None}, "field clock"),
        ({"partial_until": "-1"}, "field partial_until"),
        ({"cursor": None}, "field cursor"),
        ({"state": None}, "the state"),
        ({"cursor": "x"}, "field cursor"),
        ({"position": "x"}, "field position"),
        ({"position": "-2"}, "field position"),
        ({"owner": "other", "renewed": "x"}, "field renewed"),
        ({"owner": "other", "lease": "x"}, "field lease"),
    ],
)
def test_a_damaged_checkpoint_stays_and_deleting_it_repairs_the_query(client, fields, place):
    """A handler for errors of Redis does not catch the error."""
    list(source(client, fill(client, 2, start=PAST)))
    for name, value in fields.items():
        if value is None:
            client.hdel(CHECKPOINT, name)
        else:
            client.hset(CHECKPOINT, name, value)
    last_id = fill(client, 1)
    before = checkpoint(client)

    with pytest.raises(fs.InvalidState, match=f"is damaged: .*{place}") as raised:
        list(source(client, last_id))
    assert not isinstance(raised.value, redis.RedisError)
    assert checkpoint(client) == before

    client.execute_command(*shlex.split(str(raised.value).partition("run: redis-cli ")[2]))
    list(source(client, last_id))
    assert client.hget(CHECKPOINT, "position") == b"3"


@pytest.mark.parametrize(
    ("change", "place"),
    [
        ("""progress SET details = '{"read_position": 1, "read_cursor": "x"}'""", "field read_cursor"),
        ("checkpoints SET position = 'x'", "column position"),
        ("""checkpoints SET position = '{"counts": {}, "source": {}}'""", "field version"),
        ("checkpoints SET state = NULL", "state"),
    ],
)
def test_damaged_rows_change_nothing_and_deleting_them_repairs_the_table(client, database, change, place):
    """Even the fencing token stays as it was."""

    def follow(last_id):
        with database.table(run=None) as table:
            table.follow(source(client, last_id))

    def everything():
        return checkpoint(client), [database.sql(f"SELECT * FROM {name}") for name in FOLLOWED]

    follow(fill(client, 2, start=PAST))
    database.sql(f"UPDATE flocktime_{change}")
    last_id = fill(client, 1)
    before = everything()

    with pytest.raises(fs.InvalidState, match=f"table results is damaged in partition 0: the {place}") as raised:
        follow(last_id)
    assert everything() == before

    for statement in str(raised.value).partition("run: ")[2].split(";"):
        database.sql(statement)
    follow(last_id)
    assert database.counts() == [(3, 0, 0)]
