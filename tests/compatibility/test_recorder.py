"""The recorder removes a fact only if an earlier release still guards it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compatibility.releases import readings_of, releases_in
from tests.compatibility.repetitions import drop_unchanged


def record(folder: Path, files: dict[str, str]) -> Path:
    """Record a release with these files."""
    for name, text in ({"commit.txt": ""} | files).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    drop_unchanged(folder)
    return folder


def test_releases_are_ordered_by_age(tmp_path: Path) -> None:
    """The pre-releases come first, and versions are compared as numbers."""
    names = ["pre-release-1", "pre-release-2", "0.9.0", "0.10.0", "1.0.0"]
    folders = [record(tmp_path / name, {}) for name in names]
    assert releases_in(tmp_path) == folders


def test_only_equal_single_files_are_removed(tmp_path: Path) -> None:
    """Changed and new files remain. An equal ``page.last`` remains too, because the release's page needs it."""
    record(tmp_path / "0.1.0", {"kafka.json": "1", "scenario.json": "1", "page.last": "1"})
    files = {"kafka.json": "1", "scenario.json": "2", "page.last": "1", "merged.jsonl": "1"}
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
    assert ("feed" in readings_of(folder)) == bool(change)
