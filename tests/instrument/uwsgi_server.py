"""A real uWSGI server with a small application."""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import subprocess
from contextlib import closing, suppress
from pathlib import Path

from tests.interpreters import Python, environment

PATIENCE_S = 120
APPLICATION = """
import json, os, time, uwsgi
import flocktime
from flocktime.integrations._instrument import member

member._LONGEST_TURN_S = 3600  # a wait for a missing thread then fails the test, which need not measure time
loaded, hooks = time.monotonic(), []
clock = flocktime.instrument()
uwsgi.post_fork_hook = lambda: hooks.append(os.getpid())

def application(environ, start_response):
    start_response("200 OK", [])
    behind_s = time.time() - clock.now().physical_us / 1e6
    return [json.dumps({"pid": os.getpid(), "behind_s": behind_s, "loaded": loaded, "hooks": hooks}).encode()]
"""


class Uwsgi:
    """Runs the pyuwsgi of the folder ``installed`` with these options and variables, until ``close``."""

    def __init__(self, installed, folder, options, **variables):
        self.page, self.log = folder / "page", folder / "log"
        (folder / "orders.py").write_text(APPLICATION)
        variables = environment(FLOCKTIME_PAGE=str(self.page), FLOCKTIME_WAIT=str(PATIENCE_S), **variables)
        variables["PYTHONPATH"] = os.pathsep.join([str(folder), installed, variables["PYTHONPATH"]])
        command = [Path(installed, "bin/uwsgi"), "--need-app", "--module=orders", *options.split()]
        if "--master" in options:  # these options would enable the master
            command += ["--min-worker-lifetime=0", "--forkbomb-delay=0", "--worker-reload-mercy=3600"]
        with socket.create_server(("127.0.0.1", 0)) as listener, self.log.open("a") as log:
            self._address = listener.getsockname()
            self.process = Python(
                *command,
                f"--http-socket=fd://{listener.fileno()}",
                pass_fds=[listener.fileno()],
                env=variables,
                stdin=subprocess.DEVNULL,
                stderr=log,
                process_group=0,
            )

    def ask(self):
        with closing(http.client.HTTPConnection(*self._address, timeout=PATIENCE_S)) as connection:
            connection.request("GET", "/")
            return json.load(connection.getresponse())

    def close(self):
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
