"""A process that has imported flocktime and forks the processes of a benchmark, so that their start excludes the import.

``python -m tests.campaigns.host_page.template`` reads one JSON object a line. ``fork`` runs a workload in a child, and
``reap`` waits for the end of a child. When the input ends, all children are killed.
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import signal
import sys
import traceback
from typing import Any

from tests.campaigns.host_page.workloads import WORKLOADS

__all__ = ["main"]

PR_SET_PDEATHSIG = 1


def main() -> None:
    children: set[int] = set()
    libc = ctypes.CDLL(None, use_errno=True)
    gc.freeze()  # otherwise a collection would copy memory pages in each child
    for line in iter(sys.stdin.buffer.readline, b""):
        command = json.loads(line)
        if command.pop("do") == "fork":
            pid = os.fork()
            if pid == 0:
                _work(libc, **command)
            children.add(pid)
            answer: dict[str, Any] = {"pid": pid}
        else:
            _, status = os.waitpid(command["pid"], 0)
            children.discard(command["pid"])
            answer = {"code": os.waitstatus_to_exitcode(status)}
        print(json.dumps(answer), flush=True)
    for pid in children:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def _work(libc: ctypes.CDLL, work: str, **values: Any) -> None:
    """Run the workload in the child, and end with the parent. Never returns."""
    code = 1
    try:
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        nothing = os.open(os.devnull, os.O_RDWR)
        os.dup2(nothing, 0)
        os.dup2(nothing, 1)
        WORKLOADS[work](**values)
        code = 0
    except BaseException:
        traceback.print_exc()
        sys.stderr.flush()
    finally:
        os._exit(code)


if __name__ == "__main__":
    main()
