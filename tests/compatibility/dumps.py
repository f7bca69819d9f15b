"""Dumps the contents of a Redis server and of a database as text, and loads them again, without the help of flocktime."""

import re
import subprocess

from tests.databases import postgres_tool


def dump_redis(client):
    """Return the streams and hashes. The client must not decode responses."""
    streams = {key.decode(): _dump_stream(client, key) for key in client.scan_iter(_type="stream")}
    hashes = {}
    for key in client.scan_iter(_type="hash"):
        fields = {name.decode(): value for name, value in client.hgetall(key).items()}
        hashes[key.decode()] = {name: each.hex() if name == "state" else each.decode() for name, each in fields.items()}
    return {"streams": streams, "hashes": hashes}


def _dump_stream(client, key):
    about = client.xinfo_stream(key)
    groups = {
        group["name"].decode(): {
            "cursor": group["last-delivered-id"].decode(),
            "position": group["entries-read"],
            "consumers": [each["name"].decode() for each in client.xinfo_consumers(key, group["name"])],
        }
        for group in client.xinfo_groups(key)
    }
    entries = {
        entry_id.decode(): {name.decode(): value.decode() for name, value in fields.items()}
        for entry_id, fields in client.xrange(key)
    }
    last_id = about["last-generated-id"].decode()
    return {"entries": entries, "last id": last_id, "entries added": about["entries-added"], "groups": groups}


def load_redis(client, dump):
    """Replace the server's contents with a dump, in one transaction. Each lease in the dump has expired."""
    with client.pipeline() as transaction:
        transaction.flushdb()
        for key, stream in dump["streams"].items():
            for entry_id, fields in stream["entries"].items():
                transaction.xadd(key, fields, id=entry_id)
            for name, group in stream["groups"].items():
                transaction.xgroup_create(key, name, group["cursor"], mkstream=True, entries_read=group["position"])
                for consumer in group["consumers"]:
                    transaction.xgroup_createconsumer(key, name, consumer)
            transaction.execute_command("XSETID", key, stream["last id"], "ENTRIESADDED", stream["entries added"])
        for key, fields in dump["hashes"].items():
            values = {name: bytes.fromhex(value) if name == "state" else value for name, value in fields.items()}
            transaction.hset(key, mapping=values | {"renewed": 0})
        transaction.execute()


def dump_tables(database):
    """Return the SQL that creates all tables with their rows."""
    if database.kind == "sqlite":
        statements = [each for each in database.connection.iterdump() if each.startswith(("CREATE", "INSERT"))]
    else:
        options = ["--inserts", "--no-owner", "--no-privileges", "--no-comments"]
        dump = subprocess.check_output([postgres_tool("pg_dump"), *options, database.url], encoding="utf-8")
        statements = re.findall(
            r"^(?:CREATE TABLE|CREATE INDEX|INSERT|ALTER TABLE) .*?;$", dump, re.MULTILINE | re.DOTALL
        )
    return "\n".join(statements) + "\n"


def load_tables(database, folder):
    """Execute the dump in a folder."""
    for statement in (folder / f"{database.kind}.sql").read_text("utf-8").split(";\n"):
        database.sql(statement)
