"""The environment variables of ``instrument()``. A process reads them only until a call has succeeded."""

from __future__ import annotations

import base64
import os
import socket
import tempfile
import time
from pathlib import Path
from unittest import mock

import flocktime
from tests.compatibility.programs import Results, attempt, in_new_process

KEYS = [f"{number}:{base64.urlsafe_b64encode(bytes([number] * 32)).decode().rstrip('=')}" for number in (7, 3)]


def _instrument(**variables: object) -> flocktime.Clock:
    with mock.patch.dict(os.environ, {f"FLOCKTIME_{name}": str(value) for name, value in variables.items()}):
        return flocktime.instrument()


def _bound_socket() -> socket.socket:
    bound = socket.socket(type=socket.SOCK_DGRAM)
    bound.bind(("127.0.0.1", 0))
    bound.settimeout(30)
    return bound


def _address(bound: socket.socket) -> str:
    return "{}:{}".format(*bound.getsockname())


def _remove_page(page: Path) -> None:
    """Delete a host page, its shared memory and the files beside it."""
    content = page.read_bytes()
    for lease_at in (4096, 8192):
        Path("/dev/shm", f"flocktime-{content[lease_at + 68 : lease_at + 84].hex()}").unlink(missing_ok=True)
    for file in page.parent.glob(f"{page.name}*"):
        file.unlink()


def page() -> Results:
    yield from in_new_process(_invalid_values, _page)


def _invalid_values() -> Results:
    with _bound_socket() as peer:
        valid = {"PEERS": _address(peer), "KEY": KEYS[0], "LISTEN": "127.0.0.1", "WAIT": 0}
        invalid = {"PEERS": ["127.0.0.1:0"], "KEY": ["", "secret"], "LISTEN": ["127.0.0.1:x"], "WAIT": [-1, "soon"]}
        for name, values in invalid.items():
            for value in values:
                yield f"{name}={value}", attempt(_instrument, **{**valid, name: value})
    yield "PAGE in no directory", attempt(_instrument, PAGE=Path(os.devnull, "host.page"))


def _page() -> Results:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "host.page")
        clock = _instrument(PAGE=path)
        other = flocktime.Clock.open(path)
        yield "PAGE is shared", [other.node == clock.node, clock.now() < other.now() < clock.now()]
        yield "a later call reads no variable", _instrument(WAIT="soon") is clock
        _remove_page(path)


def flock() -> Results:
    with _bound_socket() as spare:
        _, port = spare.getsockname()
    path = Path(f"/dev/shm/flocktime-user-{os.geteuid()}/{port}.page")
    with mock.patch.dict(os.environ, MEMBER_PORT=str(port)):
        yield from in_new_process(_member)
    yield "the default page", path.exists()
    _remove_page(path)


def _member() -> Results:
    port = int(os.environ["MEMBER_PORT"])
    with _bound_socket() as first, _bound_socket() as second:
        peers, began_s = f"{_address(first)}, {_address(second)}", time.monotonic()
        clock = _instrument(PEERS=peers, KEY=",".join(KEYS), LISTEN=f"127.0.0.1:{port}", WAIT=0.2)
        yield "WAIT limits the wait for silent peers", 0.2 <= time.monotonic() - began_s < 9
        yield "timestamps after the wait", clock.now() < clock.now()
        for label, peer in (("first", first), ("second", second)):
            packet, sender = peer.recvfrom(512)
            yield f"the {label} of PEERS gets a packet from LISTEN", sender == ("127.0.0.1", port)
        yield "the first KEY signs", int.from_bytes(packet[6:8])
