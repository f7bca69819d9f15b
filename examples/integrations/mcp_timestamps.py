"""Timestamps on MCP's messages. Tool calls and their results are ordered. Use this only between your own programs.

Pass ``middleware=[client_timestamps]`` to ``Client``, and ``middleware=[server_timestamps]`` to ``MCPServer``.
"""

from typing import Any

from mcp.client import MCPMessage, SendNext
from mcp.server import CallNext, HandlerResult, ServerRequestContext

import flocktime
from flocktime.integrations.headers import extract, inject

clock = flocktime.instrument()


def new_headers() -> dict[str, str]:
    headers: dict[str, str] = {}
    inject(clock, headers)
    return headers


async def client_timestamps(message: MCPMessage, call_next: SendNext) -> dict[str, Any] | None:
    result = await call_next(message.with_meta(new_headers()))
    if result is not None:
        extract(clock, result.get("_meta"))
    return result


async def server_timestamps(context: ServerRequestContext, call_next: CallNext) -> HandlerResult:
    extract(clock, context.meta)
    result = await call_next(context)
    if isinstance(result, dict):
        result["_meta"] = result.get("_meta", {}) | new_headers()
    return result
