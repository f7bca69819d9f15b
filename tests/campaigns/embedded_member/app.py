"""A Flask, Starlette or Celery service that calls ``instrument``, and answers with a timestamp."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

import flocktime

os.write(2, f"instrument() at {time.monotonic():f} s\n".encode())  # the end of the restart
clock = flocktime.instrument()


def now() -> str:
    return clock.now().to_hex()


def wsgi() -> Any:
    from flask import Flask

    app = Flask(__name__)
    app.get("/")(now)
    return app


def asgi() -> Any:
    from starlette.applications import Starlette
    from starlette.responses import PlainTextResponse
    from starlette.routing import Route

    return Starlette(routes=[Route("/", lambda _: PlainTextResponse(now()))])


if folder := os.environ.get("TASK_FOLDER"):
    from tests.celery_on_files import make_app

    celery = make_app(Path(folder))
    celery.task(name="now")(now)
