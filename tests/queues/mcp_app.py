"""An MCP client that starts its server over stdio, and retries each failed tool call once."""

import asyncio
import logging
import os
import sys

from mcp import Client, StdioServerParameters
from mcp.server import MCPServer

from tests.queues.process import COUNT, HAS_RECIPE, RECIPE_ROLES, attempt, jobs, log

client_middleware = []
server_middleware = []
if HAS_RECIPE:
    from examples.integrations.mcp_timestamps import client_timestamps, server_timestamps

    client_middleware.append(client_timestamps)
    server_middleware.append(server_timestamps)


async def reserve(job: str) -> str:
    return attempt(job)


async def call_tools():
    arguments = ["-c", f"import {__name__} as app; app.worker()", "worker", RECIPE_ROLES, COUNT]
    server = StdioServerParameters(command=sys.executable, args=arguments, env=dict(os.environ))
    async with Client(server, middleware=client_middleware) as client:
        for job in jobs():
            result = await client.call_tool("reserve", {"job": job})
            if result.is_error:
                result = await client.call_tool("reserve", {"job": job})
            log(job, result=None if result.is_error else result.content[0].text)


def worker():
    logging.basicConfig()  # MCP would otherwise format its tracebacks with rich, which is slow.
    server = MCPServer("stock", middleware=server_middleware)
    server.add_tool(reserve)
    server.run()


def sender():
    asyncio.run(call_tools())
