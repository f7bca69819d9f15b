"""Damaged, replaced and inaccessible files: opening them raises an error with the reason, or the page continues.

Pages are created and damaged in child processes, so that this process does not have them open.
"""

from __future__ import annotations

import ctypes
import errno
import hashlib
import os
import platform
import shutil
import struct
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from flocktime import Clock, ClockError, LeaseExpired, PageError, Timestamp
from flocktime.testing import SkewedSource
from tests.campaigns.host_page.records import BLOCK, RECORDS_AT, memory
from tests.children import forked
from tests.clock.processes.page.mounts import break_disk, failing_disk, in_memory, run

UNPRIVILEGED = 65534
#: How long a busy machine may need for some renewals.
TIMEOUT_S = 30.0
#: The offset of the time of writing in a lease record.
WRITTEN_AT = 56
root_only = pytest.mark.skipif(not hasattr(os, "geteuid") or os.geteuid() != 0, reason="needs root")


def _refused(path: Path) -> tuple[str, int | None, str]:
    """Open a page that must be refused. Return the reason, the error number and the message."""
    with pytest.raises(PageError) as caught:
        Clock.open(path)
    error = caught.value
    assert isinstance(error, ClockError)
    assert isinstance(error, OSError)
    assert error.path == error.filename == str(path)
    assert str(path) in str(error)
    return error.reason, error.errno, str(error)


def _in_child(tmp_path: Path, function: Callable[[], object]) -> object:
    folder = tmp_path / f"children-{len(list(tmp_path.iterdir()))}"
    folder.mkdir()
    (result,) = forked([function], folder)
    return result


def _used(tmp_path: Path, path: Path) -> Timestamp:
    """Create a page in a child process, and return its one timestamp."""
    issued = _in_child(tmp_path, lambda: Clock.open(path).now().to_bytes())
    assert isinstance(issued, bytes)
    return Timestamp.from_bytes(issued)


def test_a_directory(tmp_path: Path) -> None:
    """A directory is refused, and so is a path in a missing directory. The message has the error of the operating system."""
    reason, number, message = _refused(tmp_path)
    assert (reason, number) == ("os", errno.EISDIR)
    assert message == f"cannot use the host page {tmp_path}: opening failed: Is a directory"
    reason, number, message = _refused(tmp_path / "no" / "page")
    assert (reason, number) == ("os", errno.ENOENT)
    assert message.endswith("/no/page: its directory does not exist")


@pytest.mark.parametrize(
    ("length", "complaint"),
    [(0, "it is empty"), (4096, "it has 4096 bytes instead of 12288"), (20_000, "it has 20000")],
)
def test_a_file_of_another_length(length: int, complaint: str, page: Path, tmp_path: Path) -> None:
    """A page that was truncated or extended is refused with its length, and not changed."""
    _used(tmp_path, page)
    os.truncate(page, length)
    reason, number, message = _refused(page)
    assert (reason, number) == ("size", None)
    assert complaint in message
    assert "Remove the file" in message
    assert "only if the OS clock is past them" in message
    assert page.stat().st_size == length


def test_a_foreign_file(page: Path) -> None:
    """Another kind of file with the same length is refused and not changed."""
    data = b"x" * 12288
    page.write_bytes(data)
    reason, _, message = _refused(page)
    assert reason == "foreign"
    assert "Check the path" in message
    assert "remove" not in message.lower()
    assert page.read_bytes() == data


@pytest.mark.parametrize("kind", ["device", "pipe"])
def test_devices_and_pipes(kind: str, page: Path) -> None:
    """They are foreign, whatever their length, so the message does not suggest removing them."""
    if kind == "pipe":
        os.mkfifo(page)
    assert _refused(Path("/dev/null") if kind == "device" else page)[0] == "foreign"


def test_a_restored_file(page: Path, tmp_path: Path) -> None:
    """A copy is refused, also under the name of the page, because newer timestamps may exist."""
    _used(tmp_path, page)
    backup = tmp_path / "backup"
    shutil.copy2(page, backup)
    assert _refused(backup)[0] == "copied"
    _used(tmp_path, page)
    backup.replace(page)
    reason, _, message = _refused(page)
    assert reason == "copied"
    assert "Remove the file to start with a new node id" in message
    page.unlink()
    assert Clock.open(page).now() > Timestamp.MIN


def test_a_file_that_was_restored_in_place(page: Path, tmp_path: Path) -> None:
    """If old content was written into the same file, timestamps continue from the latest one. If the machine has restarted since,
    the latest one is not known, and they continue from the time of the change.
    """
    last = _used(tmp_path, page)
    before_us = time.time_ns() // 1000
    data, hour_us = page.read_bytes(), 3_600_000_000
    page.write_bytes(_older(data, hour_us))

    def reopen() -> tuple[bytes, str]:
        clock = Clock.open(page, source=SkewedSource(-3600.0))
        assert clock.page is not None
        return clock.now().to_bytes(), clock.page.found

    issued, found = _in_child(tmp_path, reopen)  # type: ignore[misc]
    assert found == "attached"
    assert Timestamp.from_bytes(issued) > last
    page.write_bytes(_older(data, hour_us))
    shared = memory(page)
    assert shared is not None
    shared.unlink()
    issued, found = _in_child(tmp_path, reopen)  # type: ignore[misc]
    assert found == "restored"
    assert before_us - 1_000_000 < Timestamp.from_bytes(issued).physical_us < before_us + 60_000_000


def _older(page: bytes, by_us: int) -> bytes:
    """The page as in an older backup: with earlier times of writing."""
    data = bytearray(page)
    for at in RECORDS_AT:
        (written_us,) = struct.unpack_from(">Q", data, at + WRITTEN_AT)
        struct.pack_into(">Q", data, at + WRITTEN_AT, written_us - by_us)
        end = at + BLOCK - hashlib.sha256().digest_size
        data[end : at + BLOCK] = hashlib.sha256(data[at:end]).digest()
    return bytes(data)


def test_a_damaged_record(page: Path, tmp_path: Path) -> None:
    """A page with one damaged lease record continues and reports it. With two damaged records it is refused."""
    last = _used(tmp_path, page)
    with page.open("r+b") as file:
        file.seek(4096 + 100)
        file.write(b"?")

    def reopen() -> tuple[bytes, int | None]:
        clock = Clock.open(page)
        assert clock.page is not None
        return clock.now().to_bytes(), clock.page.damaged_record

    issued, damaged = _in_child(tmp_path, reopen)  # type: ignore[misc]
    assert damaged == 0
    assert Timestamp.from_bytes(issued) > last
    with page.open("r+b") as file:
        for at in (4096 + 100, 8192 + 100):
            file.seek(at)
            file.write(b"?")
    reason, _, message = _refused(page)
    assert reason == "damaged"
    assert "both of its lease records are damaged. Remove the file to start with a new node id" in message


def test_a_file_that_is_truncated_while_in_use(page: Path, tmp_path: Path) -> None:
    """Timestamps continue to the end of the lease. Then each call raises an error, and no timestamp is repeated."""

    def child() -> int | None:
        clock = Clock.open(page, lease=0.1)
        last = clock.now()
        os.truncate(page, 0)
        with pytest.raises(LeaseExpired) as caught:
            while last < (last := clock.now()):
                pass
        return caught.value.errno

    assert _in_child(tmp_path, child) == errno.EIO


def _open_to_all(folder: Path) -> None:
    for each in [folder, *folder.parents]:
        if each.stat().st_mode & 0o007 == 0:
            each.chmod(0o777)


@root_only
def test_a_file_without_write_permission(page: Path, tmp_path: Path) -> None:
    """A process that may not write to the page cannot open it."""
    _used(tmp_path, page)
    _open_to_all(tmp_path)

    def unprivileged() -> tuple[str, int | None, str]:
        os.seteuid(UNPRIVILEGED)
        result = _refused(page)
        os.seteuid(0)
        return result

    assert _in_child(tmp_path, unprivileged)[:2] == ("os", errno.EACCES)  # type: ignore[index]


@root_only
@pytest.mark.parametrize(("owner", "mode"), [(UNPRIVILEGED, 0o600), (UNPRIVILEGED, 0o660), (0, 0o666)])
def test_users_who_do_not_belong_to_the_group(owner: int, mode: int, page: Path, tmp_path: Path) -> None:
    """Write permission for the file is sufficient, also for the first process after a restart of the machine."""
    last = _used(tmp_path, page)
    _open_to_all(tmp_path)
    os.chown(page, owner, 0)
    page.chmod(mode)

    def unprivileged() -> bytes:
        os.setgroups([])
        os.setresgid(UNPRIVILEGED, UNPRIVILEGED, 0)
        os.seteuid(UNPRIVILEGED)
        issued = Clock.open(page).now().to_bytes()
        os.seteuid(0)
        return issued

    shared = memory(page)
    assert shared is not None
    shared.unlink()
    issued = _in_child(tmp_path, unprivileged)
    assert isinstance(issued, bytes)
    assert last < Timestamp.from_bytes(issued) < _used(tmp_path, page)


def _forbid_changes_of_owner() -> None:
    """Let the kernel kill this process if it calls ``chown``, as ``SystemCallFilter=~@privileged`` does."""
    calls = {"x86_64": [92, 93, 94, 260], "aarch64": [54, 55]}[platform.machine()]
    load, equal, answer, allow, kill = 0x20, 0x15, 0x06, 0x7FFF0000, 0x80000000
    steps = [(load, 0, 0, 0), *((equal, len(calls) - index, 0, call) for index, call in enumerate(calls))]
    steps += [(answer, 0, 0, allow), (answer, 0, 0, kill)]
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    described = ctypes.create_string_buffer(struct.pack("HP", len(steps), ctypes.addressof(program)))
    no_new_privileges, set_filter, prctl = 38, 22, ctypes.CDLL(None).prctl
    assert (prctl(no_new_privileges, 1, 0, 0, 0), prctl(set_filter, 2, described)) == (0, 0)


@root_only
@pytest.mark.parametrize("own_group", [4000, 4001])
def test_users_of_a_group_need_no_privileged_call(own_group: int, page: Path, tmp_path: Path) -> None:
    """The first one creates the shared memory, and another member of the group shares it. A stranger cannot open it."""
    _used(tmp_path, page)
    _open_to_all(tmp_path)
    os.chown(page, 4000, 4000)
    page.chmod(0o660)
    memory(page).unlink()

    def as_user(user: int, groups: list[int], call: Callable[[], object]) -> object:
        def child() -> object:
            os.setgroups(groups[1:])
            os.setresgid(groups[0], groups[0], 0)
            os.seteuid(user)
            _forbid_changes_of_owner()
            result = call()
            os.seteuid(0)
            return result

        return _in_child(tmp_path, child)

    assert as_user(4001, [own_group, 4000], lambda: Clock.open(page).now().epoch) == 0
    shared = memory(page)

    def may_write() -> bool:
        return os.access(shared, os.R_OK | os.W_OK, effective_ids=True)

    assert (as_user(4002, [4002, 4000], may_write), as_user(4003, [4001], may_write)) == (True, False)


@root_only
def test_an_immutable_file(page: Path, tmp_path: Path) -> None:
    """A page with the attribute ``immutable`` cannot be opened, not even by root."""
    _used(tmp_path, page)
    run("chattr", "+i", page)
    try:
        assert _refused(page)[:2] == ("os", errno.EPERM)
    finally:
        run("chattr", "-i", page)


@root_only
def test_a_read_only_file_system(tmp_path: Path) -> None:
    """A page there can be neither opened nor created."""
    with in_memory(tmp_path / "mounted", "size=1m") as mounted:
        _used(tmp_path, mounted / "page")
        run("mount", "-o", "remount,ro", mounted)
        assert _refused(mounted / "page")[:2] == ("os", errno.EROFS)
        assert _refused(mounted / "other")[:2] == ("os", errno.EROFS)


@root_only
def test_a_full_file_system(tmp_path: Path) -> None:
    """Without space no page is created, not even a part of one. A page that exists continues, because it has its space."""
    with in_memory(tmp_path / "mounted", "size=8k") as mounted:
        assert _refused(mounted / "page")[:2] == ("os", errno.ENOSPC)
        assert list(mounted.iterdir()) == []
    with in_memory(tmp_path / "larger", "size=64k") as mounted:
        clock = Clock.open(mounted / "page", lease=0.1)
        clock.now()
        with pytest.raises(OSError, match="No space left"), (mounted / "rest").open("wb", buffering=0) as rest:
            while rest.write(bytes(4096)):
                pass
        assert clock.page is not None
        renewed, deadline_s = clock.page.renewals + 3, time.monotonic() + TIMEOUT_S
        while clock.page.renewals < renewed:
            assert time.monotonic() < deadline_s, "the lease is not renewed"
            clock.now()
        assert (clock.page.failures, clock.page.errno) == (0, None)
        del clock


@root_only
@pytest.mark.parametrize("policy", ["block", "extend", "error"])
@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
def test_a_failing_disk(file_system: str, policy: str, tmp_path: Path) -> None:
    """Timestamps continue up to the durable bound. Then each policy raises the error of the disk."""
    with failing_disk(tmp_path / "mounted", file_system) as mounted:
        clock = Clock.open(mounted / "page", lease=0.2, on_expiry=policy)  # type: ignore[arg-type]
        assert clock.page is not None
        last = clock.now()
        break_disk(mounted)
        bound = clock.page.leased_until
        with pytest.raises(LeaseExpired) as caught:
            while True:
                last = clock.now()
                assert last < max(bound, clock.page.leased_until)
        assert caught.value.path == str(mounted / "page")
        assert caught.value.bound == clock.page.leased_until
        assert caught.value.timestamp is not None
        assert caught.value.timestamp >= caught.value.bound > last
        # A call that does not wait can precede the first failed renewal.
        assert caught.value.errno in ({errno.EIO, None} if policy == "error" else {errno.EIO})
        while clock.page.failures == 0:
            with pytest.raises(LeaseExpired):
                clock.now()
        assert clock.page.errno == errno.EIO
        with pytest.raises(LeaseExpired) as caught:
            clock.now()
        assert caught.value.errno == errno.EIO
        del clock
