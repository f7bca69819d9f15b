"""Real database servers in temporary folders, which listen on a Unix socket only and run as an unprivileged user."""

from __future__ import annotations

import getpass
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from typing import Any

import pytest

from flocktime import Timestamp

IS_ROOT = hasattr(os, "geteuid") and os.geteuid() == 0
#: Servers refuse to run as root.
UNPRIVILEGED: dict[str, Any] = {"user": "nobody", "group": "nogroup", "extra_groups": []} if IS_ROOT else {}
#: MySQL and MariaDB need not survive a power failure, or measure themselves. A server ignores a loose option that it lacks.
_THROWAWAY = [
    "--innodb-flush-log-at-trx-commit=0",
    "--innodb-flush-method=nosync",
    "--skip-innodb-doublewrite",
    "--sync-binlog=0",
    "--performance-schema=OFF",
    "--loose-debug-no-sync",
    "--loose-innodb-log-writer-threads=OFF",
]


@pytest.fixture(scope="session")
def postgres() -> Iterator[str]:
    """The folder with the socket of a PostgreSQL server: ``psycopg.connect(host=postgres, user="postgres")``."""
    # The backup for a new replica causes a checkpoint, which would remove WAL that a slower replica still needs.
    with postgres_primary("wal_keep_size=256MB") as host:
        yield host


@pytest.fixture(scope="session")
def postgres_pair(postgres: str) -> Iterator[tuple[str, str]]:
    """The folders with the sockets of a PostgreSQL server and of its replica."""
    with postgres_replica(postgres) as host:
        yield postgres, host


@contextmanager
def postgres_primary(*settings: str) -> Iterator[str]:
    """Run a PostgreSQL server with further settings, such as ``"jit=off"``. Yields the folder with its socket."""
    with _folder() as folder:
        data = folder / "data"
        _run(postgres_tool("initdb"), "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", data)
        with _started(folder, *settings):
            yield str(folder)


@contextmanager
def postgres_replica(primary: str) -> Iterator[str]:
    """Run a replica of a PostgreSQL server. Yields the folder with its socket."""
    with _folder() as folder:
        copy = ["--checkpoint=fast", "--no-sync", "--write-recovery-conf", "-D", folder / "data"]
        _run(postgres_tool("pg_basebackup"), "--host", primary, "--username=postgres", *copy)
        with _started(folder):
            yield str(folder)


@contextmanager
def _started(folder: Path, *settings: str) -> Iterator[None]:
    data = folder / "data"
    options = f"-k {folder} -c listen_addresses='' -c fsync=off" + "".join(f" -c {each}" for each in settings)
    _run(postgres_tool("pg_ctl"), "start", "--wait", "-D", data, "-l", folder / "log", "-o", options)
    try:
        yield
    finally:
        _run(postgres_tool("pg_ctl"), "stop", "--wait", "--mode=immediate", "-D", data)


def postgres_tool(tool: str) -> Path:
    """The path of a tool of the latest PostgreSQL."""
    tools = [Path(found).parent] if (found := shutil.which("initdb")) else []
    tools += sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: float(path.parent.name))
    if not tools:
        pytest.skip("PostgreSQL is not installed")
    return tools[-1] / tool


@pytest.fixture(scope="session")
def mariadb() -> Iterator[str]:
    """The socket of a MariaDB server: ``pymysql.connect(unix_socket=mariadb, user="root", database="test")``."""
    if not shutil.which("mariadb-install-db") or not shutil.which("mariadbd"):
        pytest.skip("MariaDB is not installed")
    with _folder() as folder:
        _run("mariadb-install-db", *_options(folder), "--auth-root-authentication-method=normal")
        # Debian's configuration has this character set. Without any, MariaDB 10 uses latin1.
        with _serving(
            ["mariadbd", *_options(folder), "--character-set-server=utf8mb4"], folder, UNPRIVILEGED
        ) as socket:
            yield socket


@pytest.fixture(scope="session")
def mysql() -> Iterator[str]:
    """The socket of a MySQL server. Debian has none, so ``MYSQLD`` names the program, for example that of conda-forge."""
    program = os.environ.get("MYSQLD")
    if not program:
        pytest.skip("MYSQLD does not name a MySQL server")
    with _folder() as folder:
        # The unprivileged user may not reach the program, and this server accepts root.
        command = [program, *_options(folder), f"--user={getpass.getuser()}"]
        subprocess.run([*command, "--initialize-insecure"], capture_output=True, check=True)
        with _serving([*command, "--mysqlx=OFF"], folder, {}) as socket:
            yield socket


def _options(folder: Path) -> list[str]:
    """Options of MySQL and MariaDB. A server that starts deletes the temporary tables of others in the same folder."""
    return ["--no-defaults", f"--datadir={folder / 'data'}", f"--tmpdir={folder}", *_THROWAWAY]


@contextmanager
def _serving(command: list[str], folder: Path, user: dict[str, Any]) -> Iterator[str]:
    """Run MySQL or MariaDB. Yields the socket."""
    socket, log = folder / "socket", folder / "log"
    command = [*command, f"--socket={socket}", "--skip-networking"]
    with log.open("w") as output, subprocess.Popen(command, stderr=output, **user) as server:
        try:
            while "ready for connections" not in log.read_text():
                with suppress(subprocess.TimeoutExpired):
                    assert server.wait(0.05) is None, log.read_text()
            yield str(socket)
        finally:
            server.kill()


@contextmanager
def _folder() -> Iterator[Path]:
    """A folder of the unprivileged user, whose short path fits the address of a socket."""
    with tempfile.TemporaryDirectory(prefix="flocktime-", dir="/tmp") as name:
        if UNPRIVILEGED:
            shutil.chown(name, UNPRIVILEGED["user"])
        yield Path(name)


def _run(*command: str | Path) -> None:
    # A server would keep a pipe open.
    with tempfile.TemporaryFile("w+") as output:
        done = subprocess.run(command, stdout=output, stderr=output, check=False, cwd="/", **UNPRIVILEGED)
        output.seek(0)
        assert done.returncode == 0, output.read()


def samples(rng: Random, count: int) -> list[Timestamp]:
    """About ``count`` timestamps of all epochs in random order. Each has a neighbour that differs in a single bit."""
    values = [0, (1 << 128) - 1, *(rng.getrandbits(128) for _ in range(count // 2))]
    values += [value ^ 1 << rng.randrange(128) for value in values]
    rng.shuffle(values)
    return [Timestamp.from_int(value) for value in values]
