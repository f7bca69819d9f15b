"""The private machine of one trial: its files, its network and its processes."""

import ctypes
import fcntl
import logging
import os
import signal
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from tests.system_calls.journal import Journal, WarningHandler

SHARED_MEMORY = Path("/dev/shm")
HOME = SHARED_MEMORY / "trial"
PAGE = HOME / "page"

MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
PR_SET_CHILD_SUBREAPER = 36
SIOCSIFFLAGS, IFF_UP = 0x8914, 1

NAME_SERVICE = {
    "nsswitch.conf": "hosts: files\n",
    "resolv.conf": "nameserver 127.0.0.1\n",
    "hosts": "127.0.0.1 localhost\n",
}

Program = Callable[[Journal], object]


def _call_libc(name: str, *arguments: object) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}{arguments} failed")


def _isolate() -> None:
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET)
    _call_libc("mount", None, b"/", None, MS_REC | MS_PRIVATE, None)
    _call_libc("mount", b"tmpfs", bytes(SHARED_MEMORY), b"tmpfs", 0, None)
    HOME.mkdir()
    for name, text in NAME_SERVICE.items():
        original = Path("/etc", name)
        if original.exists():
            (HOME / name).write_text(text)
            _call_libc("mount", bytes(HOME / name), bytes(original), None, MS_BIND, None)
    if Path("/run/nscd").is_dir():  # That cache would ask the real name server.
        _call_libc("mount", b"tmpfs", b"/run/nscd", b"tmpfs", 0, None)
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


class Machine:
    """Gives this process, for good, an empty /dev/shm and a network with nothing but its loopback."""

    def __init__(self) -> None:
        _isolate()
        _call_libc(
            "prctl", PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0
        )  # We must also wait for workers whose parent has exited.
        self.journal = Journal(HOME)
        self._groups: list[int] = []

    def start_stopped(self, program: Program) -> int:
        """Fork a child with its own process group, which runs the program after SIGCONT."""
        if pid := os.fork():
            self._groups.append(pid)
            os.waitpid(pid, os.WUNTRACED)
            return pid
        try:
            os.setpgid(0, 0)
            self.journal.capture_output()
            logging.getLogger("flocktime").addHandler(WarningHandler(self.journal))
            os.kill(os.getpid(), signal.SIGSTOP)
            program(self.journal)
        except BaseException as error:
            self.journal.note_error(error)
        finally:
            os._exit(0)

    def run(self, program: Program) -> None:
        """Run a program in a child, to its end."""
        pid = self.start_stopped(program)
        os.kill(pid, signal.SIGCONT)
        os.waitpid(pid, 0)
        self._groups.remove(pid)

    def power_off(self) -> None:
        """Kill all programs, and remove the shared memory of their host pages."""
        while self._groups:
            group = self._groups.pop()
            os.killpg(group, signal.SIGKILL)
            with suppress(ChildProcessError):  # The group has no process left.
                while True:
                    os.waitpid(-group, 0)
        for memory in SHARED_MEMORY.glob("flocktime-" + "?" * 32):
            memory.unlink()
