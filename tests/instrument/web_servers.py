"""The same application in each framework: ``python -m tests.instrument.web_servers SOCKET FRAMEWORK SET_UP``.

``SET_UP`` is ``call``, ``explicit`` (middleware with ``private_only``) or ``both`` (the call, and ordinary middleware).
Its clocks stand still, so the order of two processes depends on their headers alone, however busy the machine is.
"""

from __future__ import annotations

import asyncio
import json
import logging
import socket
import sys
from logging.handlers import BufferingHandler

import flocktime
from flocktime import Clock
from flocktime.integrations import asgi, wsgi
from flocktime.integrations.headers import counters
from flocktime.integrations.logging import stamp_logs
from flocktime.testing import ManualSource

FRAMEWORKS = ["fastapi", "flask", "django_wsgi", "django_asgi", "aiohttp"]
#: These have no explicit integration of their own, and need the packages of the slow tests.
FURTHER_FRAMEWORKS = ["quart", "litestar", "falcon_wsgi", "falcon_asgi", "connexion", "tornado"]
source = ManualSource(start_us=1_800_000_000_000_000)
clock = Clock(source=source)
log = BufferingHandler(1_000_000)
urlpatterns = []


def handle(action):
    """``ok`` and ``fail`` log a line. ``next`` advances the clock by 10 s, and reports what has happened."""
    if action == "next":
        source.advance(us=10_000_000)
    else:
        logging.getLogger("shop").info("handled")
    if action == "fail":
        raise LookupError("the shelf is empty")
    lines = [(record.getMessage(), record.flocktime.to_hex()) for record in list(log.buffer)[-20:]]
    lines += [("traceback", record.flocktime.to_hex()) for record in list(log.buffer)[-20:] if record.exc_info]
    return json.dumps({"now": clock.now().to_hex(), "lines": lines, "counters": counters(clock)})


def fastapi(options):
    from fastapi import FastAPI, Response

    app, mounted = FastAPI(), FastAPI()

    @mounted.get("/{action}")
    @app.get("/{action}")
    def view(action: str):
        return Response(handle(action))

    app.mount("/mounted", mounted)
    if options:
        app.add_middleware(asgi.FlocktimeMiddleware, clock=clock, **options)
    serve_asgi(app)


def flask(options):
    from flask import Flask

    app = Flask("shop")
    app.get("/<action>")(handle)
    if options:
        app.wsgi_app = wsgi.FlocktimeMiddleware(app.wsgi_app, clock, **options)
    serve_wsgi(app)


def configure_django(options):
    from django.conf import settings
    from django.http import HttpResponse
    from django.urls import path

    urlpatterns.append(path("<action>", lambda request, action: HttpResponse(handle(action))))
    settings.configure(
        ROOT_URLCONF=__name__,
        ALLOWED_HOSTS=["*"],
        LOGGING_CONFIG=None,
        MIDDLEWARE=["flocktime.integrations.django.FlocktimeMiddleware"] if options else [],
        FLOCKTIME_CLOCK=clock,
        FLOCKTIME_PRIVATE_ONLY=options.get("private_only"),
    )


def django_wsgi(options):
    from django.core.wsgi import get_wsgi_application

    configure_django(options)
    serve_wsgi(get_wsgi_application())


def django_asgi(options):
    from django.core.asgi import get_asgi_application

    configure_django(options)
    serve_asgi(get_asgi_application())


def aiohttp(options):
    from aiohttp import web

    from flocktime.integrations.aiohttp import setup

    async def view(request):
        return web.Response(text=handle(request.match_info["action"]))

    app = web.Application()
    app.router.add_get("/{action}", view)
    if options:
        setup(app, clock, **options)
    web.run_app(app, sock=socket.socket(fileno=int(sys.argv[1])), print=None)


def quart(_):
    from quart import Quart

    app = Quart("shop")
    app.get("/<action>")(handle)
    serve_asgi(app)


def litestar(_):
    from litestar import Litestar, get

    @get("/{action:str}")
    async def view(action: str) -> str:
        return handle(action)

    serve_asgi(Litestar([view], logging_config=None))


def falcon_wsgi(_):
    import falcon

    def view(request, response):
        response.text = handle(request.path[1:])

    app = falcon.App()
    app.add_sink(view)
    serve_wsgi(app)


def falcon_asgi(_):
    import falcon.asgi

    async def view(request, response):
        response.text = handle(request.path[1:])

    app = falcon.asgi.App()
    app.add_sink(view)
    serve_asgi(app)


def connexion(_):
    from connexion import AsyncApp
    from starlette.responses import Response

    app = AsyncApp(__name__)
    app.add_url_rule("/{action}", "view", lambda request: Response(handle(request.path_params["action"])))
    serve_asgi(app)


def tornado(_):
    from tornado import httpserver, web

    class View(web.RequestHandler):
        def get(self, action):
            self.write(handle(action))

    def log_as_jupyter_does(handler):
        logging.getLogger("shop").info("GET %s", handler.request.path)

    async def serve():
        listener = socket.socket(fileno=int(sys.argv[1]))
        listener.setblocking(False)
        httpserver.HTTPServer(web.Application([("/(.*)", View)], log_function=log_as_jupyter_does)).add_socket(listener)
        await asyncio.Event().wait()

    asyncio.run(serve())


def serve_asgi(app):
    import uvicorn

    # The other parsers answer HTTP/1.0 with a chunked body, which ``clients.bare`` cannot read.
    config = uvicorn.Config(app, http="h11", log_config=None, lifespan="off", proxy_headers=False)
    uvicorn.Server(config).run([socket.socket(fileno=int(sys.argv[1]))])


def serve_wsgi(app):
    from werkzeug.serving import make_server

    make_server("127.0.0.1", 0, app, fd=int(sys.argv[1])).serve_forever()


if __name__ == "__main__":
    framework, set_up = sys.argv[2:]
    logging.basicConfig(handlers=[log], level=logging.INFO)
    (stamp_logs if set_up == "explicit" else flocktime.instrument)(clock)
    globals()[framework]({} if set_up == "call" else {"private_only": set_up == "explicit"})
