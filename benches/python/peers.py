"""Other packages that timestamp events, if they are installed, with the operations that they share with flocktime.

A *clock* merges received timestamps. A *generator* only makes ids that sort by their time; it has no ``update``.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from importlib import import_module, metadata
from typing import TYPE_CHECKING, Any

from tests.campaigns.common.timing import Subject, loop_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

__all__ = ["CLOCK", "GENERATOR", "PEERS", "Found", "Peer", "as_data", "find", "remark", "uuid_round_trips"]

CLOCK, GENERATOR = "clock", "generator"
_NODE = "node-1"


@dataclass(frozen=True, slots=True)
class Peer:
    """A package, and a function that finds its operations."""

    distribution: str
    module: str
    kind: str
    subjects: Callable[[str, Any], list[Subject]]


@dataclass(frozen=True, slots=True)
class Found:
    """An installed package with its subjects, or the reason why there are none.

    Attributes:
        peer: the package.
        version: the installed version; ``None`` if it is not installed.
        subjects: its operations.
        failure: why an installed package cannot be timed.
    """

    peer: Peer
    version: str | None
    subjects: tuple[Subject, ...] = ()
    failure: str | None = None


def find(peers: Iterable[Peer] | None = None) -> list[Found]:
    """Look for every package in this environment."""
    return [_find(peer) for peer in (PEERS if peers is None else peers)]


def _find(peer: Peer) -> Found:
    try:
        version = metadata.version(peer.distribution)
    except metadata.PackageNotFoundError:
        return Found(peer, None)
    try:
        subjects = peer.subjects(f"{peer.distribution} {version}", import_module(peer.module))
        for subject in subjects:
            subject.loop(range(1), *subject.values)
    except Exception as failure:  # any version of any package
        return Found(peer, version, failure=f"{type(failure).__name__}: {failure}")
    return Found(peer, version, tuple(subjects))


def as_data(found: Sequence[Found]) -> list[dict[str, Any]]:
    """The packages, for JSON."""
    return [
        {
            "name": one.peer.distribution,
            "kind": one.peer.kind,
            "version": one.version,
            "timed": bool(one.subjects),
            "failure": one.failure,
        }
        for one in found
    ]


def remark(one: Found) -> str:
    """What a reader must know about a package to compare it fairly."""
    kind = "a clock" if one.peer.kind == CLOCK else "a generator of ids, without update"
    if one.version is None:
        return f"{one.peer.distribution} ({kind}) is not installed."
    name = f"{one.peer.distribution} {one.version}"
    if one.failure is not None:
        return f"{name} ({kind}) cannot be timed: {one.failure}"
    notes: dict[str, list[str]] = {}
    for subject in one.subjects:
        if subject.note:
            notes.setdefault(subject.note, []).append(subject.operation)
    remarks = [f"{', '.join(operations)}: {note}" for note, operations in notes.items()]
    return f"{name} is {kind}. {'; '.join(remarks)}"


def _hlcpy(owner: str, hlcpy: Any) -> list[Subject]:
    clock, remote = hlcpy.HLC.from_now(), hlcpy.HLC.from_now()
    a, b = hlcpy.HLC.from_now(), hlcpy.HLC.from_now()
    in_place = "changes the clock and returns nothing; reading the value is a second call"
    names = {"sender": hlcpy.HLC.from_now(), "receiver": hlcpy.HLC.from_now(), "HLC": hlcpy.HLC}
    as_text = "sender.sync(); text = str(sender); receiver.merge(HLC.from_str(text))"
    as_bytes = "sender.sync(); data = sender.to_bytes(); receiver.merge(HLC.from_bytes(data))"
    return [
        Subject("round_trip_text", owner, loop_of(as_text, **names)),
        Subject("round_trip_bytes", owner, loop_of(as_bytes, **names)),
        Subject("now", owner, loop_of("clock.sync()", clock=clock), note=in_place),
        Subject("update", owner, loop_of("clock.merge(remote)", clock=clock, remote=remote), note=in_place),
        Subject("less", owner, loop_of("result = a < b", a=a, b=b)),
        Subject("equal", owner, loop_of("result = a == b", a=a, b=b)),
        Subject("to_bytes", owner, loop_of("result = a.to_bytes()", a=a), note="8 bytes, milliseconds, little-endian"),
    ]


def _accordsync(owner: str, accordsync: Any) -> list[Subject]:
    state = accordsync.Hlc.initial(_NODE)
    remote = accordsync.Hlc.initial("node-2").tick(time.time_ns() // 1_000_000)
    a = state.tick(time.time_ns() // 1_000_000)
    b = a.tick(0)
    tick = "state = state.tick(time.time_ns() // 1_000_000)"
    receive = "state = state.receive(remote, time.time_ns() // 1_000_000, 500)"
    compare = "compare_hlc(a, b)"
    state_note = "the caller reads the OS clock and keeps the state; no lock"
    as_text = (
        "remote = remote.tick(time.time_ns() // 1_000_000); text = remote.encode(); "
        "state = state.receive(Hlc.decode(text), time.time_ns() // 1_000_000, 500)"
    )
    return [
        Subject("round_trip_text", owner, loop_of(as_text, state=state, remote=remote, Hlc=accordsync.Hlc, time=time)),
        Subject("now", owner, loop_of(tick, state=state, time=time), note=state_note),
        Subject("update", owner, loop_of(receive, state=state, remote=remote, time=time), note=state_note),
        Subject(
            "less", owner, loop_of(f"result = {compare}", compare_hlc=accordsync.compare_hlc, a=a, b=b), note=compare
        ),
        Subject("equal", owner, loop_of("result = a == b", a=a, b=b)),
        Subject("hash", owner, loop_of("result = hash(a)", a=a)),
        Subject("to_bytes", owner, loop_of("result = a.encode()", a=a), note="text"),
    ]


def _uuid7_only(owner: str, module: Any) -> list[Subject]:
    loop = loop_of("result = module.uuid7()", module=module)
    return [Subject("now", owner, loop, note="a UUIDv7: milliseconds, counter, random bits")]


def _uuid7(owner: str, module: Any) -> list[Subject]:
    a, b = module.uuid7(), module.uuid7()
    return [
        *_uuid7_only(owner, module),
        Subject("less", owner, loop_of("result = a < b", a=a, b=b)),
        Subject("equal", owner, loop_of("result = a == b", a=a, b=b)),
        Subject("hash", owner, loop_of("result = hash(a)", a=a)),
        Subject("to_bytes", owner, loop_of("result = a.bytes", a=a), note="the attribute .bytes"),
    ]


def uuid_round_trips(owner: str, module: Any) -> list[Subject]:
    """Generate, encode and decode an id with the interface of the module ``uuid``. There is nothing to merge."""
    as_text = "text = str(module.uuid7()); result = module.UUID(text)"
    as_bytes = "data = module.uuid7().bytes; result = module.UUID(bytes=data)"
    return [
        Subject("round_trip_text", owner, loop_of(as_text, module=module)),
        Subject("round_trip_bytes", owner, loop_of(as_bytes, module=module)),
    ]


def _uuid_utils(owner: str, module: Any) -> list[Subject]:
    return _uuid7(owner, module) + uuid_round_trips(owner, module)


def _fastuuidv7(owner: str, module: Any) -> list[Subject]:
    """Its ``UUID`` cannot decode bytes."""
    as_text = "text = module.uuid7_str(); result = module.UUID(text)"
    return [*_uuid7_only(owner, module), Subject("round_trip_text", owner, loop_of(as_text, module=module))]


PEERS = (
    Peer("hlcpy", "hlcpy", CLOCK, _hlcpy),
    Peer("accordsync-core", "accordsync_core", CLOCK, _accordsync),
    Peer("uuid-utils", "uuid_utils", GENERATOR, _uuid_utils),
    Peer("uuid7-rs", "uuid7_rs", GENERATOR, _uuid7),
    Peer("c-uuid-v7", "c_uuid_v7", GENERATOR, _uuid7_only),
    Peer("fastuuidv7", "fastuuidv7", GENERATOR, _fastuuidv7),
)
