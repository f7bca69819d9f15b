"""The key and peer files of a node: valid content, refused content, and changes."""

from __future__ import annotations

import errno
import os
import shlex
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

from flocktime.cli._shared.console import CommandError
from flocktime.cli.node.files import WatchedFile, keys_from_environment, read_keys, read_peers
from flocktime.cli.node.loop import Node
from flocktime.flock import new_key

ONE, TWO = new_key(1), new_key(2)


def written(path: Path, text: str, mode: int = 0o600) -> Path:
    path.write_text(text, encoding="utf-8")
    path.chmod(mode)
    return path


def test_keys_from_a_file(tmp_path: Path) -> None:
    """One key per line; comments, empty lines and surrounding spaces are ignored."""
    path = written(tmp_path / "keys", f"# the new one signs\n\n  {TWO}\n{ONE}  \r\n# end")
    assert read_keys(path) == (TWO, ONE)


def test_keys_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """A variable has the same format; a missing one is an error."""
    monkeypatch.setenv("CLUSTER_KEY", f"{ONE}\n{TWO}")
    assert keys_from_environment("CLUSTER_KEY") == (ONE, TWO)
    with pytest.raises(CommandError, match="--key-env NOWHERE: there is no such environment variable"):
        keys_from_environment("NOWHERE")


@pytest.mark.parametrize("mode", [0o644, 0o666, 0o602])
def test_key_files_must_be_private(tmp_path: Path, mode: int) -> None:
    """A file that all users can read or write is refused; one of a group is accepted."""
    path = written(tmp_path / "keys", ONE, mode)
    with pytest.raises(CommandError, match=rf"mode 0{mode:o}\); run chmod 600"):
        read_keys(path)
    path.chmod(0o640)
    assert read_keys(path) == (ONE,)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "contains no key"),
        (b"# only a comment\n", "contains no key"),
        (b"\xff\xd8", "not UTF-8 text"),
        (b"7:AAAA\n", "16 to 64 bytes, got 3"),
        (b"x" * 1_100_000, "larger than 1,048,576 bytes"),
        (f"{ONE}\n{ONE}\n".encode(), "given twice"),
    ],
    ids=["empty", "comment", "binary", "short", "long", "twice"],
)
def test_invalid_key_files(tmp_path: Path, content: bytes, message: str) -> None:
    """The message names the file and the reason, and contains no secret."""
    path = written(tmp_path / "keys", "")
    path.write_bytes(content)
    with pytest.raises(CommandError) as refusal:
        read_keys(path)
    assert str(refusal.value).startswith(f"--key-file {path}: ")
    assert message in str(refusal.value)
    assert ONE.partition(":")[2] not in str(refusal.value)


def test_unreadable_files(tmp_path: Path) -> None:
    """The message is that of the operating system."""
    with pytest.raises(CommandError, match="No such file"):
        read_keys(tmp_path / "nowhere")
    with pytest.raises(CommandError, match="directory"):
        read_peers(tmp_path)


@pytest.mark.skipif(not Path("/dev/fd").exists(), reason="this system shows no open files as paths")
def test_keys_from_a_pipe() -> None:
    """Secret stores pass keys through a pipe, whose mode does not matter."""
    read_end, write_end = os.pipe()
    os.write(write_end, f"{ONE}\n".encode())
    os.close(write_end)
    assert read_keys(Path(f"/dev/fd/{read_end}")) == (ONE,)
    os.close(read_end)


def test_changes_of_a_file(tmp_path: Path) -> None:
    """New content, a new mode and another file in its place are each reported once; a removed file is not a change."""
    path = written(tmp_path / "keys", "one")
    file = WatchedFile(path, read_keys)
    assert not file.has_changed()
    path.write_text("longer")
    assert [file.has_changed(), file.has_changed()] == [True, False]
    written(tmp_path / "other", "longer").replace(path)
    assert [file.has_changed(), file.has_changed()] == [True, False]
    path.chmod(0o640)
    assert [file.has_changed(), file.has_changed()] == [True, False]
    path.unlink()
    assert not file.has_changed()


def test_a_change_during_the_first_read(tmp_path: Path) -> None:
    """It is reported, although the first read may have missed it."""
    path = written(tmp_path / "keys", ONE)

    def read_and_replace(path: Path) -> tuple[str, ...]:
        keys = read_keys(path)
        path.write_text(f"{TWO}\n{ONE}\n")
        return keys

    file = WatchedFile(path, read_and_replace)
    assert file.read() == (ONE,)
    assert file.has_changed()


def test_a_failed_read_is_repeated(tmp_path: Path) -> None:
    """The node reads a changed key file as soon as it can, and reports the failure only once."""
    path = written(tmp_path / "keys", ONE)
    file = WatchedFile(path, read_keys)
    node = Node(flock=Mock(), output=Mock())
    rotations = []
    written(path, f"{TWO}\n{ONE}")
    with patch.object(Path, "open", side_effect=OSError(errno.EMFILE, "Too many open files")):
        for _ in range(3):
            node._update("keys", file, rotations.append)
    node.output.note.assert_called_once_with(f"keys not updated: --key-file {path}: Too many open files")
    for _ in range(3):
        node._update("keys", file, rotations.append)
    assert rotations == [(TWO, ONE)]


def test_the_suggested_chmod_can_be_pasted(tmp_path):
    """The path can contain a space."""
    path = tmp_path / "my key"
    path.touch()
    path.chmod(0o644)
    with pytest.raises(CommandError) as error:
        read_keys(path)
    assert shlex.split(str(error.value).partition("; run ")[2]) == ["chmod", "600", str(path)]
