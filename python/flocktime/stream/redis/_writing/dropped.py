"""Detects a connection that a firewall has dropped silently while it was idle.

A call on such a connection waits for the client's ``socket_timeout``, which is usually as long as ``flush`` and an exit wait.
A healthy connection must stay open, because a new connection may not be equivalent: the password may have changed, or the
program may have called ``select``.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING, Any, Final

from flocktime._process.monotonic import monotonic
from flocktime.stream.redis._client import is_mock

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

#: How long a connection may be silent: once before it is compared with a new connection, and once afterwards.
SILENCE_S: Final = 0.5


def close_if_dropped(client: Client, stream: str) -> None:
    """Test the connection that the next call for ``stream`` would use. If it was dropped, close it, so that the call reconnects.

    The test never raises, and never makes the client connect. Only the client's own call can find a cluster's new primary, so
    the test must neither prevent that call nor wait for the former primary.
    """
    # Import the classes from their own modules, because a program's tests often patch ``redis.Redis``.
    from redis.client import Redis
    from redis.cluster import RedisCluster

    if is_mock(client):
        return
    # The test only saves time, and the call that follows reports any real fault. The errors here have no common class: a cluster
    # may lack a slot, the program's credential provider may fail, and its pool may lack the attributes that the test reads.
    with suppress(Exception):
        if isinstance(client, RedisCluster):
            node = client.get_node_from_key(stream)  # type: ignore[no-untyped-call]
            _test(client.get_redis_connection(node), _answers_soon)
        elif isinstance(client, Redis):
            _test(client, _answers_like_new_connection)


def _test(client: Any, is_alive: Callable[[Any, Any], bool]) -> None:
    """Send ``PING``, and close the connection unless ``is_alive(connection, pool)`` is true."""
    from redis import RedisError

    # An error needs no handling. Either it is a reply, such as a missing permission, or redis-py has closed the connection.
    with suppress(RedisError), _next_connection(client) as connection:
        if not _has_socket(connection):
            return
        # The client's own health check would wait for the whole timeout.
        connection.send_command("PING", check_health=False)
        keeps_connection = False
        try:
            keeps_connection = is_alive(connection, client.connection_pool)
        finally:
            # Even after an error, the next command must not receive the reply to this PING.
            if keeps_connection:
                connection.read_response(disconnect_on_error=True)
            else:
                connection.disconnect()


def _answers_soon(connection: Any, pool: Any) -> bool:
    """Wait briefly for a reply. This is the whole test for a Sentinel and for a node of a cluster.

    These have no selected database to lose. If such a server is lost, a comparison with a new connection would take a whole
    timeout, before the client even starts to look for another server.
    """
    # Two such waits must not take longer than the timeout that they avoid.
    timeout_s = pool.connection_kwargs.get("socket_timeout") or math.inf
    return _answers_within(connection, min(SILENCE_S, timeout_s / 2))


def _answers_like_new_connection(connection: Any, pool: Any) -> bool:
    """Wait for a reply, for as long as a new connection needs for its own reply."""
    sent_at = monotonic()
    if _answers_soon(connection, pool):
        return True
    if _answers_new_connection(pool, connection):
        return _answers_soon(connection, pool)
    # Either the reply has arrived, or the server may be busy and accept no new connection. Allow the rest of the timeout.
    timeout_s = pool.connection_kwargs.get("socket_timeout")
    if not timeout_s:
        return True
    left_s = max(0, sent_at + timeout_s - monotonic())
    return _answers_within(connection, left_s)


def _answers_within(connection: Any, timeout_s: float) -> bool:
    # On a closed connection, ``can_read`` would connect.
    return _has_socket(connection) and bool(connection.can_read(timeout_s))


def _answers_new_connection(pool: Any, older: Any) -> bool:
    """Wait until a new connection receives a reply or fails. A busy or distant server answers the older connection first.

    The new connection then abandons its handshake, whose remaining round trips could take longer than an exit waits.
    """
    from redis import RedisError, ResponseError
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    # To connect, a Sentinel client asks its first Sentinel for the address, over a connection that was idle too.
    if manager := getattr(pool, "sentinel_manager", None):
        _test(manager.sentinels[0], _answers_soon)
    connection = pool.connection_class(**{**pool.connection_kwargs, "retry": Retry(NoBackoff(), 0)})
    send = connection.send_packed_command

    def send_unless_answered(*arguments: object, **options: object) -> None:
        if _answers_within(older, 0):
            raise RedisError("the older connection has answered")
        send(*arguments, **options)

    connection.send_packed_command = send_unless_answered
    try:
        connection.connect()
        connection.send_command("PING", check_health=False)
        with suppress(ResponseError):  # A missing permission is a reply too.
            connection.read_response()
    except RedisError:
        return False
    finally:
        connection.disconnect()
    return True


@contextmanager
def _next_connection(client: Any) -> Iterator[Any]:
    """Borrow the connection that the next call would use. Yield ``None`` if the pool would have to connect first."""
    import redis

    if client.connection is not None:  # The client has ``single_connection_client=True``.
        with getattr(client, "single_connection_lock", nullcontext()):  # Older versions have no lock.
            yield client.connection
        return
    pool = client.connection_pool
    if not _lends_without_connecting(pool):
        yield None
        return
    # The name of the command is required before version 5.3, and deprecated since then.
    connection = pool.get_connection("PING") if redis.VERSION < (5, 3) else pool.get_connection()
    try:
        yield connection
    finally:
        pool.release(connection)


# redis-py has no public way to answer the two questions below, so these functions read its undocumented attributes.


def _lends_without_connecting(pool: Any) -> bool:
    """Whether the pool's next connection is open. Raises the client's ``ConnectionError`` if the server has closed it."""
    from redis.connection import BlockingConnectionPool

    if pool.pid != os.getpid():  # After a fork, the pool discards its connections.
        return False
    if isinstance(pool, BlockingConnectionPool):
        idle = pool.pool.queue
        lock = getattr(pool.pool, "mutex", nullcontext())  # The queue of gevent needs no lock.
    else:
        idle = pool._available_connections
        lock = pool._lock
    with lock:  # No other thread may borrow the connection while ``can_read`` uses it.
        if not idle or not _has_socket(idle[-1]):  # A pool lends its most recently released connection first.
            return False
        # A pool replaces a connection with unread data, unless that data can be an invalidation for the client's cache.
        has_cache = getattr(pool, "cache", None) is not None
        return not idle[-1].can_read(0) or has_cache


def _has_socket(connection: object) -> bool:
    unwrapped = getattr(connection, "_conn", connection)  # A client with a cache wraps its connections.
    return getattr(unwrapped, "_sock", None) is not None
