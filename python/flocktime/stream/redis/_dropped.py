"""Detects a connection that a firewall has dropped silently while it was idle.

A call on such a connection waits for the client's ``socket_timeout``, which is usually as long as ``flush`` and an exit wait.
A healthy connection must stay open, because a new connection may not be equivalent: the password may have changed, or the
program may have called ``select``.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING, Any, Final

from flocktime._common.steady import monotonic
from flocktime.stream.redis._client import is_mock

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

#: How long a connection may be silent: once before it is compared with a new connection, and once afterwards.
SILENCE_S: Final = 0.5


def close_if_dropped(client: Client, stream: str) -> None:
    """Test the connection that the next call for ``stream`` would use. If it was dropped, close it, so that the call reconnects.

    Raises the client's error if the client has no open connection, and cannot open one.
    """
    # Import the classes from their own modules, because a program's tests often patch ``redis.Redis``.
    from redis.client import Redis
    from redis.cluster import RedisCluster

    if is_mock(client):
        return
    if isinstance(client, RedisCluster):
        node = client.get_node_from_key(stream)  # type: ignore[no-untyped-call]
        _test(client.get_redis_connection(node), _answers_soon)
    elif isinstance(client, Redis):
        _test(client, _answers_like_new_connection)


def _test(client: Any, is_alive: Callable[[Any, Any], bool]) -> None:
    """Send ``PING``, and close the connection unless ``is_alive(connection, pool)`` is true."""
    from redis import RedisError

    pool = client.connection_pool
    if getattr(pool, "_created_connections", None) == 0:  # redis-py has no public way to ask for an empty pool.
        return
    # An error needs no handling. Either it is a reply, such as a missing permission, or redis-py has closed the connection.
    with _next_connection(client) as connection, suppress(RedisError):
        # The client's own health check would wait for the whole timeout.
        connection.send_command("PING", check_health=False)
        keeps_connection = False
        try:
            keeps_connection = is_alive(connection, pool)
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
    return bool(connection.can_read(min(SILENCE_S, timeout_s / 2)))


def _answers_like_new_connection(connection: Any, pool: Any) -> bool:
    """Wait for a reply, for as long as a new connection needs for its own reply."""
    sent_at = monotonic()
    if _answers_soon(connection, pool):
        return True
    if _answers_new_connection(pool):
        return _answers_soon(connection, pool)
    # The server may be busy and accept no new connection, so wait for the rest of the client's timeout.
    timeout_s = pool.connection_kwargs.get("socket_timeout")
    if not timeout_s:
        return True
    left_s = max(0, sent_at + timeout_s - monotonic())
    return bool(connection.can_read(left_s))


def _answers_new_connection(pool: Any) -> bool:
    """Wait until a new connection receives a reply or fails. A busy or distant server answers the older connection first."""
    from redis import RedisError, ResponseError
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    # To connect, a Sentinel client asks its first Sentinel for the address, over a connection that was idle too.
    if manager := getattr(pool, "sentinel_manager", None):
        with suppress(RedisError):  # The client then asks the other Sentinels.
            _test(manager.sentinels[0], _answers_soon)
    connection = pool.connection_class(**{**pool.connection_kwargs, "retry": Retry(NoBackoff(), 0)})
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
    """Borrow the connection that the next call would use. A pool hands out its most recently released connection first."""
    import redis

    if client.connection is not None:  # The client has ``single_connection_client=True``.
        with getattr(client, "single_connection_lock", nullcontext()):  # Older versions have no lock.
            yield client.connection
        return
    pool = client.connection_pool
    # The name of the command is required before version 5.3, and deprecated since then.
    connection = pool.get_connection("PING") if redis.VERSION < (5, 3) else pool.get_connection()
    try:
        yield connection
    finally:
        pool.release(connection)
