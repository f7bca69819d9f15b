"""Numbered events, and a query that rejects some of them."""

import flocktime.stream as fs


def query(windowed, rejected=()):
    def checked_id(event):
        if event["id"] in rejected:
            raise ValueError("the event lacks a new field")
        return event["id"]

    return windowed.agg(ids=fs.collect(checked_id))


def send(cluster, second, user="a"):
    cluster.send(second, user=user, id=len(cluster.logs[0]))
