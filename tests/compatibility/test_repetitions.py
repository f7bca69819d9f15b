"""The recorder removes a fact only if an earlier release still guards it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.compatibility.releases import load, releases_in
from tests.compatibility.repetitions import LISTS, drop_unchanged


def record(folder: Path, files: dict[str, str]) -> Path:
    """Record a release with these files. Its other lists are empty."""
    empty = {"commit.txt": "", "modules.txt": "", **dict.fromkeys(LISTS, "{}")}
    for name, text in (empty | files).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    drop_unchanged(folder)
    return folder


def test_releases_are_ordered_by_age(tmp_path: Path) -> None:
    """The pre-releases come first, and versions are compared as numbers."""
    names = ["pre-release-1", "pre-release-2", "0.9.0", "0.10.0", "1.0.0"]
    folders = [record(tmp_path / name, {}) for name in names]
    assert releases_in(tmp_path) == folders


@pytest.mark.parametrize("name", LISTS)
def test_only_new_and_changed_names_remain(name: str, tmp_path: Path) -> None:
    """A new name without a value, a new empty group and a return to an older value all count as changes."""
    first = {"same": {"a": "1"}, "group": {"same": None, "changed": "1"}}
    second = {"same": {"a": "1"}, "group": {"same": None, "changed": "2", "new": None}, "empty": {}}
    kept = [
        load(record(tmp_path / version, {name: json.dumps(groups)}) / name)
        for version, groups in [("0.1.0", first), ("0.2.0", second), ("0.3.0", first)]
    ]
    assert kept == [first, {"group": {"changed": "2", "new": None}, "empty": {}}, {"group": {"changed": "1"}}]


def test_only_earlier_releases_count(tmp_path: Path) -> None:
    """A module stays in the first release that has it, even if a later release was recorded before."""
    record(tmp_path / "0.1.0", {"modules.txt": "old\n"})
    record(tmp_path / "0.3.0", {"modules.txt": "old\nnew\n"})
    folder = record(tmp_path / "0.2.0", {"modules.txt": "old\nnew\n"})
    assert (folder / "modules.txt").read_text() == "new\n"


def test_only_equal_single_files_are_removed(tmp_path: Path) -> None:
    """Changed and new files remain. An equal key remains too, because the release's packets need it."""
    record(tmp_path / "0.1.0", {"kafka.json": "1", "scenario.json": "1", "flock.key": "1"})
    files = {"kafka.json": "1", "scenario.json": "2", "flock.key": "1", "merged.jsonl": "1"}
    folder = record(tmp_path / "0.2.0", files)
    assert [name for name in files if not (folder / name).exists()] == ["kafka.json"]


@pytest.mark.parametrize(
    "change",
    [{}, {"formats/feed/b": "2"}, {"formats/feed/c": "1"}, {"formats.json": '{"feed": {"read": "2"}}'}],
    ids=["nothing", "a changed file", "a new file", "a changed result"],
)
def test_a_format_is_kept_or_removed_as_a_whole(change: dict[str, str], tmp_path: Path) -> None:
    """Any change keeps all files of the format, and what the release read from them."""
    files = {"formats/feed/a": "1", "formats/feed/b": "1", "formats.json": '{"feed": {"read": "1"}}'}
    record(tmp_path / "0.1.0", files)
    folder = record(tmp_path / "0.2.0", files | change)
    assert (folder / "formats/feed/a").exists() == bool(change)
    assert ("feed" in load(folder / "formats.json")) == bool(change)
