"""Intercepts the requests of a collector to PostgreSQL, and fails one of them."""

from contextlib import contextmanager
from itertools import count
from unittest.mock import patch

import psycopg

FAULTS = ["before: lost", "before: outage", "before: cancelled", "after: lost", "after: outage"]


@contextmanager
def intercepted(function):
    """Pass each request of the collector to ``function``, with a function that executes the request."""
    execute = psycopg.ClientCursor.execute

    def replacement(cursor, request):
        function(cursor, request, lambda: execute(cursor, request))

    with patch.object(psycopg.ClientCursor, "execute", replacement):
        yield


class FailingRequest:
    """Fails one request of a collector, before or after the server has executed it. The next connection may be refused."""

    def __init__(self, number, fault):
        self._number = number
        self._fault = fault
        self._requests = count()
        self._connect = psycopg.connect
        self._refusals = 0
        self.has_failed = False

    def request(self, cursor, _request, execute):
        if next(self._requests) != self._number:
            execute()
            return
        self.has_failed = True
        if self._fault.startswith("after"):
            execute()
        if self._fault.endswith("cancelled"):
            cursor.connection.execute("SET LOCAL statement_timeout = 1; SELECT pg_sleep(300)")
        self._refusals = 2 if self._fault.endswith("outage") else 0
        cursor.connection.close()
        raise psycopg.OperationalError("the connection is lost")

    def connect(self, *arguments, **options):
        if self._refusals:
            self._refusals -= 1
            raise psycopg.OperationalError("connection refused")
        return self._connect(*arguments, **options)
