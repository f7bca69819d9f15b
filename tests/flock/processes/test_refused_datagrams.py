"""A flock whose operating system refuses to send to one peer, as a firewall rule does."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.addresses import silent_peer
from tests.backends import needs_compiled_backend
from tests.interpreters import environment, run_python
from tests.preloading import preloaded

pytestmark = [pytest.mark.processes, needs_compiled_backend]

#: A C library that refuses datagrams to one port.
REFUSING = """
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <errno.h>
    #include <netinet/in.h>
    typedef ssize_t Send(int, const void *, size_t, int, __CONST_SOCKADDR_ARG, socklen_t);
    ssize_t sendto(int socket, const void *bytes, size_t size, int flags, __CONST_SOCKADDR_ARG to, socklen_t length) {
        if (to.__sockaddr_in__ && ntohs(to.__sockaddr_in__->sin_port) == PORT) {
            errno = EACCES;
            return -1;
        }
        return ((Send *)dlsym(RTLD_NEXT, "sendto"))(socket, bytes, size, flags, to, length);
    }
"""
PROGRAM = """
import sys
from tests.waiting import until
from tests.flock.flocks import flocks, together

with flocks(4) as members:
    for member in members:
        member.set_peers([*(each.address for each in members), sys.argv[1]])
    together(members)
    until(lambda: members[0].status().io["send_errors"])
    status = members[0].status()
    print(status.io["last_error"], status.io["failure"], sep="\\n")
"""


def test_a_refused_peer_does_no_harm(tmp_path: Path) -> None:
    """The members synchronise and keep running, and the status reports the address that was refused."""
    peer = silent_peer()
    library = preloaded(tmp_path, REFUSING.replace("PORT", peer.rpartition(":")[2]))
    printed = run_python("-P", "-c", PROGRAM, peer, env=environment(LD_PRELOAD=str(library))).stdout
    last_error, failure = printed.splitlines()
    assert last_error.startswith(f"send {peer}: ")
    assert failure == "None"
