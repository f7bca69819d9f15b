"""The ways in which one request can fail."""

from dataclasses import dataclass

REDIS = "redis"
POSTGRES = "postgres"

#: The connection breaks before the request reaches the server, or instead of the reply.
UNSENT = "unsent"
UNANSWERED = "unanswered"
#: The same, but no server hears from that collector again.
KILLED_BEFORE = "killed-before"
KILLED_AFTER = "killed-after"
#: The connection breaks, and the request reaches the server only after the client has sent later requests.
LATE = "late"
#: The server replies with a temporary error.
ERROR = "error"

ADMIN_SHUTDOWN = "57P01"
TOO_MANY_CONNECTIONS = "53300"


@dataclass(frozen=True)
class Fault:
    """A way to fail a request to a server.

    Attributes:
        code: For ``ERROR``, the first word of Redis's error, or PostgreSQL's SQLSTATE.
        delay: For ``LATE``, the number of requests that the client sends meanwhile, without handshakes.
    """

    server: str
    kind: str
    code: str = ""
    delay: int = 0

    def __str__(self):
        return "-".join(str(part) for part in (self.server, self.kind, self.code, self.delay) if part)

    @property
    def kills(self):
        return self.kind in (KILLED_BEFORE, KILLED_AFTER)


def _breaks(server):
    return [Fault(server, kind) for kind in (UNSENT, UNANSWERED, KILLED_AFTER)]


def _errors(server, *codes):
    return [Fault(server, ERROR, code) for code in codes]


#: One fault for each way in which flocktime reacts.
DISTINCT = [
    *_breaks(REDIS),
    Fault(REDIS, LATE, delay=3),
    *_errors(REDIS, "LOADING", "READONLY"),
    *_breaks(POSTGRES),
    # The late request's transaction holds a lock, so the client cannot get beyond its next request.
    Fault(POSTGRES, LATE, delay=1),
    # A statement is cancelled, the server is read-only, or it has no free connection.
    *_errors(POSTGRES, "57014", "25006", TOO_MANY_CONNECTIONS),
]

#: Each of these faults takes the same path through flocktime as one of the above.
SIMILAR = [
    # A kill before a request leaves the same data as a kill after the previous request.
    *(Fault(server, KILLED_BEFORE) for server in (REDIS, POSTGRES)),
    *(Fault(REDIS, LATE, delay=delay) for delay in (1, 2, 5)),
    *_errors(REDIS, "BUSY", "OOM", "NOSCRIPT", "MASTERDOWN", "NOREPLICAS"),
    # A lock timeout, a serialization failure, a deadlock, a full disk and a shutdown.
    *_errors(POSTGRES, "55P03", "40001", "40P01", "53100", ADMIN_SHUTDOWN),
]
