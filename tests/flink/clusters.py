"""Apache Flink on this machine: one JobManager and two TaskManagers on loopback, or all in the process of the client."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any
from urllib.error import URLError
from urllib.parse import quote
from urllib.request import Request, urlopen

from pyflink.common import Configuration
from pyflink.find_flink_home import _find_flink_home
from pyflink.table import EnvironmentSettings, TableEnvironment

from tests import waiting

until = partial(waiting.until, pause_s=0.1)

#: By default, Flink listens on every interface, where anyone could submit code.
LOOPBACK = dict.fromkeys(["rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"], "127.0.0.1")


class Cluster:
    """One JobManager and two TaskManagers, each in a session of its own."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        with ExitStack() as sockets:
            servers = [sockets.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
            self.rpc, self.rest = (server.getsockname()[1] for server in servers)
        names = {"jobmanager": "jobmanager", "first": "taskmanager", "second": "taskmanager"}
        self.processes = {name: self._start(script, name) for name, script in names.items()}

    def _start(self, script: str, name: str) -> subprocess.Popen[bytes]:
        settings = {
            **LOOPBACK,
            "jobmanager.rpc.address": "127.0.0.1",
            "jobmanager.rpc.port": self.rpc,
            "jobmanager.memory.process.size": "1000m",
            "rest.port": self.rest,
            "taskmanager.host": "127.0.0.1",
            "taskmanager.resource-id": name,
            "taskmanager.memory.process.size": "1000m",
            "taskmanager.numberOfTaskSlots": 2,
            "heartbeat.interval": "1 s",
            "metrics.fetcher.update-interval": "100 ms",
        }
        arguments = chain.from_iterable(("-D", f"{key}={value}") for key, value in settings.items())
        return subprocess.Popen(
            [f"{_find_flink_home()}/bin/{script}.sh", "start-foreground", *arguments],
            env=os.environ | {"FLINK_LOG_DIR": str(self.folder), "FLINK_PID_DIR": str(self.folder)},
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )

    def ask(self, path: str, question: object = None, method: str | None = None) -> Any:
        """Ask the JobManager."""
        body = None if question is None else json.dumps(question).encode()
        request = Request(
            f"http://127.0.0.1:{self.rest}{path}", body, {"Content-Type": "application/json"}, method=method
        )
        with urlopen(request, timeout=60) as answer:
            return json.load(answer)

    def is_ready(self) -> bool:
        """Whether the JobManager knows both TaskManagers."""
        try:
            return len(self.ask("/taskmanagers")["taskmanagers"]) == 2
        except URLError:
            return False

    def running_jobs(self) -> list[str]:
        return [job["jid"] for job in self.ask("/jobs/overview")["jobs"] if job["state"] == "RUNNING"]

    def checkpoints(self, job: str) -> int:
        """How many are complete."""
        return int(self.ask(f"/jobs/{job}/checkpoints")["counts"]["completed"])

    def late_records(self, job: str) -> list[float]:
        """How many records each window operator has dropped; empty until the JobManager knows it."""
        found = []
        for vertex in self.ask(f"/jobs/{job}")["vertices"]:
            metrics = f"/jobs/{job}/vertices/{vertex['id']}/subtasks/metrics"
            names = [each["id"] for each in self.ask(metrics) if each["id"].endswith("numLateRecordsDropped")]
            found += [self.ask(f"{metrics}?agg=sum&get={quote(name)}")[0]["sum"] for name in names]
        return found

    def kill_taskmanager(self, job: str) -> None:
        """Kill the TaskManager that runs a job, and start another, so that later tests have a whole cluster."""
        vertex = self.ask(f"/jobs/{job}")["vertices"][0]["id"]
        subtask, *_ = self.ask(f"/jobs/{job}/vertices/{vertex}")["subtasks"]
        self.processes[subtask["taskmanager-id"]].kill()
        name = f"successor-{len(self.processes)}"
        self.processes[name] = self._start("taskmanager", name)

    def cancel_jobs(self) -> None:
        """Cancel all jobs that have not ended."""
        for job in self.ask("/jobs")["jobs"]:
            if job["status"] not in ("FINISHED", "FAILED", "CANCELED"):
                self.ask(f"/jobs/{job['id']}?mode=cancel", method="PATCH")

    def finish(self, job: str) -> None:
        """Let a job close all windows and end."""
        self.ask(f"/jobs/{job}/stop", {"drain": True, "targetDirectory": f"file://{self.folder}/savepoints"})

    def suspend(self, job: str) -> str:
        """End a job with a savepoint, and return the savepoint's path."""
        request = self.ask(f"/jobs/{job}/stop", {"targetDirectory": f"file://{self.folder}/savepoints"})["request-id"]
        outcome = until(lambda: self.ask(f"/jobs/{job}/savepoints/{request}").get("operation"))
        assert "location" in outcome, outcome
        until(lambda: job not in self.running_jobs())
        return str(outcome["location"])

    def stop(self) -> None:
        """End all processes. None may be left in their sessions."""
        for process in self.processes.values():
            process.terminate()
        for name, process in self.processes.items():
            process.wait(60)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
                raise AssertionError(f"{name} has left a process behind")


@contextmanager
def started(folder: Path) -> Iterator[Cluster]:
    """A cluster that writes its logs to a folder."""
    cluster = Cluster(folder)
    try:
        until(cluster.is_ready)
        yield cluster
    finally:
        cluster.stop()


def environment(cluster: Cluster | None, parallelism: int, **settings: str) -> TableEnvironment:
    """An environment whose jobs run on a cluster, or in the process of the client."""
    configuration = Configuration()
    target = (
        {"execution.target": "remote", "rest.address": "127.0.0.1", "rest.port": str(cluster.rest)} if cluster else {}
    )
    common = {
        **LOOPBACK,
        "parallelism.default": str(parallelism),
        "pipeline.auto-watermark-interval": "0 ms",  # a watermark for each record
        "table.local-time-zone": "Asia/Kolkata",  # windows do not depend on it
        "pipeline.object-reuse": "true",  # as in the document
    }
    for key, value in {**common, **target, **settings}.items():
        configuration.set_string(key, value)
    return TableEnvironment.create(
        EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(configuration).build()
    )
