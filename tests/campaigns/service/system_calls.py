"""Run a command under the system call filter of a hardened unit of systemd.

    python tests/campaigns/service/system_calls.py kill COMMAND

Instead of ``kill``, ``EPERM`` has the effect of ``SystemCallErrorNumber=EPERM``.
"""

from __future__ import annotations

import ctypes
import errno
import os
import subprocess
import sys

_ALLOW, _KILL, _ERRNO = 0x7FFF0000, 0x80000000, 0x00050000
#: What happens to a forbidden call.
_FORBID = {"kill": _KILL, "EPERM": _ERRNO | errno.EPERM}


def restrict(forbid: int) -> None:
    """Apply ``SystemCallFilter=@system-service`` to this process and its children.

    As with systemd, a call that it did not know when it was built gives ENOSYS.
    """
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(_ERRNO | errno.ENOSYS))
    allowed = _calls("@system-service")
    for call in _calls("@known") | allowed:
        number = library.seccomp_syscall_resolve_name(call.encode())
        if number >= 0:  # this architecture has it
            _check(library.seccomp_rule_add(context, _ALLOW if call in allowed else forbid, number, 0))
    _check(library.seccomp_load(context))


def _calls(group: str) -> set[str]:
    """The system calls of a group of systemd, with those of the groups in it."""
    listed = subprocess.run(["systemd-analyze", "syscall-filter", group], capture_output=True, text=True, check=True)
    members = [line.strip() for line in listed.stdout.splitlines()[1:] if line.strip() and "#" not in line]
    return {call for each in members for call in (_calls(each) if each.startswith("@") else [each])}


def _check(code: int) -> None:
    if code:
        raise OSError(-code, os.strerror(-code))


if __name__ == "__main__":
    restrict(_FORBID[sys.argv[1]])
    os.execvp(sys.argv[2], sys.argv[2:])
