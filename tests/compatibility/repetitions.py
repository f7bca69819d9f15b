"""Removes from the recording of a release what earlier releases have recorded, so each fact is stored and tested once."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.compatibility.comparison import Surface
from tests.compatibility.releases import load, releases_in, store

#: Files of groups, in which the tests check each name separately.
LISTS = ("surface.json", "defaults.json", "behaviour.json")
#: Files that no test reads together with another file. In contrast, packets need the key of their own release.
SINGLE_FILES = ("corrected.*.json", "kafka.json", "merged.jsonl", "scenario.json")


def drop_unchanged(folder: Path) -> None:
    """Keep in the directory of a release only what differs from the earlier releases beside it."""
    releases = releases_in(folder.parent)
    earlier = releases[: releases.index(folder)]
    for name in LISTS:
        _drop_names(folder / name, earlier)
    _drop_modules(folder / "modules.txt", earlier)
    for pattern in SINGLE_FILES:
        for file in sorted(folder.glob(pattern)):
            _drop_file(file, earlier)
    for files in sorted(folder.glob("formats/*")):
        _drop_format(folder, files.name, earlier)


def _drop_names(file: Path, earlier: list[Path]) -> None:
    latest: Surface = {}
    for release in earlier:
        for group, names in load(release / file.name).items():
            latest.setdefault(group, {}).update(names)

    kept: Surface = {}
    for group, names in load(file).items():
        if group not in latest:
            kept[group] = names  # Even a group without names must continue to exist.
        elif changes := names.items() - latest[group].items():
            kept[group] = dict(changes)
    store(file, kept)


def _drop_modules(file: Path, earlier: list[Path]) -> None:
    known = {module for release in earlier for module in (release / file.name).read_text().split()}
    file.write_text("".join(f"{module}\n" for module in file.read_text().split() if module not in known))


def _drop_file(file: Path, earlier: list[Path]) -> None:
    older_files = [release / file.name for release in earlier]
    if any(older.exists() and older.read_bytes() == file.read_bytes() for older in older_files):
        file.unlink()


def _drop_format(folder: Path, name: str, earlier: list[Path]) -> None:
    """Remove a format if one earlier release wrote the same files, and read the same values from them."""
    results, files = load(folder / "formats.json"), _files_of_format(folder, name)
    for release in earlier:
        if _files_of_format(release, name) == files and load(release / "formats.json")[name] == results[name]:
            shutil.rmtree(folder / "formats" / name)
            del results[name]
            store(folder / "formats.json", results)
            return


def _files_of_format(release: Path, name: str) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in release.glob(f"formats/{name}/*")}
