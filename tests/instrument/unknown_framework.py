"""Serves an application whose framework ``instrument`` does not know, and collects the warnings."""

from __future__ import annotations

import subprocess
from socket import create_connection, create_server

from flocktime import Clock
from tests.interpreters import Python

APPLICATION = """
import flask, flocktime
from flocktime.integrations import asgi, headers, wsgi

clock = flocktime.instrument()

def on_request(): pass

def wsgi_app(environ, start_response):
    on_request()
    start_response("200 OK", [])
    return [b"paper"]

async def asgi_app(scope, receive, send):
    assert scope["type"] == "http"
    on_request()
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body"})
"""
#: The arguments of Python for each server.
SERVERS = {
    "gunicorn": ["-m", "gunicorn", "--bind", "fd://{fd}", "shop:wsgi_app"],
    "gunicorn_asgi": ["-m", "gunicorn", "-k", "asgi", "--bind", "fd://{fd}", "shop:asgi_app"],
    "gevent": ["-m", "gunicorn", "-k", "gevent_pywsgi", "--bind", "fd://{fd}", "shop:wsgi_app"],
    "werkzeug": [
        "-c",
        "import shop, werkzeug.serving as s; s.make_server('127.0.0.1', 0, shop.wsgi_app, fd={fd}).serve_forever()",
    ],
    "uvicorn": ["-m", "uvicorn", "--fd", "{fd}", "--no-access-log", "shop:asgi_app"],
    "hypercorn": ["-m", "hypercorn", "--bind", "fd://{fd}", "--workers", "0", "shop:asgi_app"],
    "waitress": [
        "-c",
        "import shop, socket, waitress; waitress.serve(shop.wsgi_app, sockets=[socket.socket(fileno={fd})])",
    ],
}
CONNECTED = {
    "the advice": """
wsgi_app = wsgi.FlocktimeMiddleware(wsgi_app, flocktime.instrument(), private_only=True)
asgi_app = asgi.FlocktimeMiddleware(asgi_app, flocktime.instrument(), private_only=True)
""",
    "own middleware": "def on_request(): headers.extract(clock, {})",
}
STAMPED = f"Flocktime: {Clock().now().to_hex()}"


def response_to(address, header):
    """This uses a bare socket, because ``instrument`` may have patched the clients of this process."""
    with create_connection(address) as connection, connection.makefile() as response:
        connection.sendall(f"GET / HTTP/1.0\r\nHost: shop\r\n{header}\r\n\r\n".encode())
        return response.read()


def warnings_of(server, folder, addition="", headers=(STAMPED,) * 3):
    (folder / "shop.py").write_text(APPLICATION + addition)
    with create_server(("127.0.0.1", 0)) as listener:
        fd, address = listener.fileno(), listener.getsockname()
        process = Python(
            *(word.format(fd=fd) for word in SERVERS[server]),
            cwd=folder,
            pass_fds=[fd],
            stderr=subprocess.PIPE,
            text=True,
        )
    try:
        for header in headers:
            assert response_to(address, header).split()[1] == "200"
    finally:
        process.terminate()
        log = process.communicate()[1]
    return [line for line in log.splitlines() if line.startswith("flocktime:")]
