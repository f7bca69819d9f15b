"""Observes the requests that a collector sends to PostgreSQL."""

from contextlib import contextmanager
from unittest.mock import patch

WAITING_FOR_US = "SELECT pid FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))"


@contextmanager
def shortcut_inserts():
    """Yield a list that receives each request in which the shortcut has inserted rows."""
    import psycopg

    requests = []
    execute = psycopg.ClientCursor.execute

    def watched(cursor, request):
        result = execute(cursor, request)
        if "INSERT" in request and "json_array_elements_text" in request:
            requests.append(request)
        return result

    with patch.object(psycopg.ClientCursor, "execute", watched):
        yield requests
