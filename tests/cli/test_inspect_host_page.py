"""``flocktime inspect PAGE``: valid pages, damaged pages, and other files."""

from __future__ import annotations

import json
import os
import struct
from pathlib import Path
from random import Random
from typing import Any

import pytest

from flocktime import Clock
from flocktime.cli.inspect.host_page import Moment, as_text, describe
from flocktime.cli.main import main
from flocktime.flock import Flock
from tests.cli import pages

NOW = Moment(pages.LAST_US + 500_000, pages.RAW_NS + 500_000_000)


def _shown(memory: bytes | None, now: Moment = NOW, content: bytes | None = None) -> dict[str, Any]:
    content = pages.page() if content is None else content
    found = {"/dev/shm/flocktime-" + pages.MEMORY.hex(): memory}
    return {"page": "page"} | describe(content, len(content), pages.INODE, now, found.get)


def _flipped(content: bytes, at: int, bit: int) -> bytes:
    return content[:at] + bytes([content[at] ^ 1 << bit]) + content[at + 1 :]


def test_a_valid_page() -> None:
    """Every field is read from where the specification puts it."""
    shown = _shown(pages.memory(pages.words()))
    assert shown["problems"] == []
    assert shown["header"]["node"] == f"{pages.NODE:012x}"
    assert (shown["header"]["id"], shown["header"]["version"]) == (pages.ID.hex(), "1.0")
    first, second = shown["records"]
    assert (first["current"], second["current"], first["sequence"], second["sequence"]) == (True, False, 2, 1)
    assert first["bound"] == f"00000_2026-11-23T01:57:56.000000Z_0000_{pages.NODE:012x}"
    assert first["limit"] == f"00000_2026-11-23T01:58:02.000000Z_0000_{pages.NODE:012x}"
    assert (first["written"], first["process"]) == ("2026-11-23T01:57:54.000000Z", 99)
    memory = shown["memory"]
    assert memory["last"] == f"00000_2026-11-23T01:57:54.000000Z_0005_{pages.NODE:012x}"
    assert (memory["valid"], memory["found"], memory["leased_until"]) == (True, True, first["bound"])
    assert (memory["lease_left_us"], memory["confirmed_record"], memory["writer"]) == (
        1_499_995,
        2,
        99,
    )  # in flock time
    flock = memory["flock"]
    assert (flock["discipline"], flock["state"], flock["process"]) == ("synchronised", "synchronised", 77)
    assert (flock["steered_ago_us"], flock["error_us"], flock["limit_us"]) == (500_000, 42, 5000)
    assert flock["os_offset_us"] == pytest.approx(-5, abs=0.1), "half a second at 10 ppm"
    text = as_text(shown)
    assert "1.500 s left" in text
    assert "PROBLEM" not in text
    assert "ahead of this machine" not in text


@pytest.mark.parametrize("memory", [None, pages.memory([0] * 15), pages.memory(pages.words())])
def test_a_page_that_is_ahead(memory: bytes | None) -> None:
    """Timestamps that are an hour ahead of this machine are named, unless a flock says that its OS clock is behind."""
    shown = _shown(memory, Moment(NOW.wall_us - 3_600_000_000, NOW.raw_ns))
    is_ahead = memory != pages.memory(pages.words())
    assert (shown["ahead_us"] > 3_500_000_000) == is_ahead
    assert ("s ahead of this machine's time" in as_text(shown)) == is_ahead


@pytest.mark.parametrize(
    ("words", "later_ns", "discipline"),
    [
        ({}, 5 * pages.ROUND_NS, "synchronised"),
        ({}, 5 * pages.ROUND_NS + 1, "stale"),
        ({}, 60 * pages.ROUND_NS, "stale"),
        ({}, 60 * pages.ROUND_NS + 1, "detached"),
        ({"flags": 0}, 0, "waiting"),
        ({"flags": 0}, 5 * pages.ROUND_NS + 1, "detached"),
        ({"flags": 1 | 4 | 3 << 8}, 0, "detached"),
        ({"posted_ns": pages.RAW_NS + 1_000_001}, 0, "detached"),
        ({"steered_ns": pages.RAW_NS - 6 * pages.ROUND_NS}, 0, "stale"),
    ],
)
def test_disciplines(words: dict[str, int], later_ns: int, discipline: str) -> None:
    """They follow from the age of the latest record, and from whether the member has left or uses another counter."""
    now = Moment(NOW.wall_us, pages.RAW_NS + later_ns)
    assert _shown(pages.memory(pages.words(**words)), now)["memory"]["flock"]["discipline"] == discipline


def test_a_page_without_a_flock() -> None:
    """It has no problems, and the text says that no member has published."""
    shown = _shown(pages.memory())
    assert shown["problems"] == []
    assert shown["memory"]["flock"] == {"discipline": "none", "valid": True}
    assert "no flock member has published" in as_text(shown)


def test_every_bit_of_the_durable_blocks_is_checked() -> None:
    """A flipped bit in the header or in a record is reported with its block; the other fields are still shown."""
    whole, memory = pages.page(), pages.memory(pages.words())
    for at in range(len(whole)):
        shown = _shown(memory, content=_flipped(whole, at, at % 8))
        problems = " ".join(shown["problems"])
        if at < 16:
            assert problems == "not a host page of flocktime"
        elif at < 4096:
            assert "the header is damaged" in problems
        else:
            assert shown["problems"] == [f"lease record {at // 4096 - 1} is damaged"]
            assert shown["records"][2 - at // 4096]["current"], "the other one"
        as_text(shown)


@pytest.mark.parametrize("size", [4096, 12_288, 20_480])
def test_a_later_version_is_not_damaged(size: int) -> None:
    """Its only problem is its version, whatever follows its header. Nothing advises to remove it."""
    shown = _shown(None, content=pages.header(major=2).ljust(size, b"x"))
    assert shown["problems"] == ["the page has version 2.0; this program reads version 1"]
    assert "version 2.0" in as_text(shown)


def test_damage_in_memory(rng: Random) -> None:
    """A damaged clock or flock record is reported. Clocks use the other flock record, or the OS clock."""
    whole = pages.memory(pages.words(), pages.words(ahead_ns=7))
    for at in range(128, 144):
        shown = _shown(_flipped(whole, at, rng.randrange(8)))
        assert shown["problems"] == ["the latest timestamp in memory is damaged"]
        assert not shown["memory"]["valid"]
        assert "(DAMAGED)" in as_text(shown)
    for at in range(pages.GUIDANCE_AT + 8, pages.GUIDANCE_AT + 8 + 120):
        shown = _shown(_flipped(whole, at, rng.randrange(8)))
        assert shown["problems"] == ["the record of the flock member is damaged: the previous one is used"]
        assert shown["memory"]["flock"]["discipline"] == "synchronised"
        alone = _shown(_flipped(pages.memory(pages.words()), at, rng.randrange(8)))
        assert alone["problems"] == ["the record of the flock member is damaged: clocks follow the OS clock"]
        assert alone["memory"]["flock"]["discipline"] == "detached"


def test_any_bytes_are_described(rng: Random) -> None:
    """Random damage never raises."""
    for _ in range(300):
        content, memory = bytearray(pages.page()), bytearray(pages.memory(pages.words()))
        for _ in range(rng.choice([1, 10, 1000])):
            damaged = rng.choice([content, memory])
            damaged[rng.randrange(16, len(damaged))] = rng.randrange(256)
        json.dumps(_shown(bytes(memory), content=bytes(content)))
        as_text(_shown(bytes(memory), content=bytes(content[: rng.randrange(len(content))])))
        as_text(_shown(bytes(memory[: rng.randrange(len(memory))])))
    assert _shown(None, content=b"")["problems"] == ["the file is empty"]


def test_a_page_without_memory() -> None:
    """After a restart of the machine the memory is gone, which is not a problem."""
    shown = _shown(None)
    assert (shown["problems"], shown["memory"]["found"]) == ([], False)
    assert "continues at the bound" in as_text(shown)


def test_a_page_that_has_not_been_migrated() -> None:
    """Its header and records are shown. Its fourth block is not a problem, because ``Clock.open`` removes that block."""
    content = pages.page() + struct.pack("=3Q", 1 << 32, 2, 1).ljust(4096, b"\0")
    shown = _shown(None, content=content)
    assert shown == _shown(None) | {"bytes": 16384}
    assert shown["problems"] == []


def test_other_files(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Other files, copies and other versions are reported with exit code 1, a missing file with 2."""
    whole = pages.page()
    for content, message in (
        (b"", "the file is empty"),
        (b"something else", "not a host page of flocktime"),
        (whole[:4096], "the file has 4096 bytes, a host page has 12288"),
        (whole[:5000], "the file has 5000 bytes, a host page has 12288"),
        (whole + b"x", "the file has 12289 bytes, a host page has 12288"),
        (whole * 2, "the file has 24576 bytes, a host page has 12288"),
        (pages.header(major=9) + whole[4096:], "the page has version 9.0; this program reads version 1"),
        (whole, "the file is a copy"),
    ):
        path = tmp_path / "page"
        path.write_bytes(content)
        assert main(["inspect", str(path)]) == 1
        assert message in capsys.readouterr().out
    assert main(["inspect", str(tmp_path / "now\x1b[2Jhere")]) == 2
    assert r"now\x1b[2Jhere: No such file" in capsys.readouterr().err
    assert main(["inspect", "nowhere.page"]) == 2
    assert "not a timestamp or a file" in capsys.readouterr().err


def test_a_real_page(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The fields that this command reads are those that the core reports."""
    path = tmp_path / "page"
    clock = Clock.open(path, lease=60.0)
    timestamp = clock.now()
    with Flock("127.0.0.1:0", page=path, round=60):  # long rounds, so that none of them is late
        assert main(["inspect", "--json", str(path)]) == 0
        shown = json.loads(capsys.readouterr().out)
        page = clock.page
        assert page is not None
        assert shown["header"]["id"] == page.id
        assert shown["header"]["node"] == f"{page.node:012x}"
        assert (shown["memory"]["valid"], shown["memory"]["last"] >= str(timestamp)) == (True, True)
        assert shown["memory"]["leased_until"] == str(page.leased_until)
        assert (
            shown["memory"]["confirmed_record"] == page.sequence == max(each["sequence"] for each in shown["records"])
        )
        assert shown["memory"]["writer"] == os.getpid()
        flock = shown["memory"]["flock"]
        assert (flock["discipline"], flock["state"], flock["process"]) == ("waiting", "alone", os.getpid())
    assert main(["inspect", str(path)]) == 0
    assert "detached: process" in capsys.readouterr().out
    with path.open("r+b") as file:
        file.seek(4096 + 50)
        file.write(b"\xff")
    assert main(["inspect", str(path)]) == 1
    assert "lease record 0 is damaged" in capsys.readouterr().out
