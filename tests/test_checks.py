"""The tools of ``./check``: no test may be left out without notice."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from tools import skips
from tools.release import check_tag

import flocktime
from tests import quick

TESTS = """
import pytest

@pytest.mark.parametrize("number", range(2))
def test_expected(number):
    pytest.skip("takes an hour; runs with --campaign")
"""
WITHOUT_PACKAGE = "import pytest\npytest.skip('PostgreSQL is not installed', allow_module_level=True)"


def report_of(folder: Path, *modules: str) -> str:
    """The report of a real run of pytest."""
    for number, text in enumerate(modules):
        (folder / f"test_{number}.py").write_text(text, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "--junit-xml=slow_python.xml", "--disable-plugin-autoload"]
    subprocess.run(command, cwd=folder, capture_output=True, check=True)
    return str(folder / "slow_python.xml")


@pytest.mark.processes
def test_expected_skips_are_listed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Skips are counted by reason, and expected ones pass in CI."""
    assert skips.main(["--strict", report_of(tmp_path, TESTS)]) == 0
    assert capsys.readouterr().out.strip() == "2 skipped in slow_python: takes an hour; runs with --campaign"


@pytest.mark.processes
def test_an_unexpected_skip_fails_in_ci(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """That also holds for a module that is skipped as a whole. Outside CI, the skip is only listed."""
    report = report_of(tmp_path, TESTS, WITHOUT_PACKAGE)
    assert skips.main([report]) == 0
    assert skips.main(["--strict", report]) == 1
    assert "1 skipped in slow_python: PostgreSQL is not installed  NOT EXPECTED" in capsys.readouterr().out


def test_the_lists_of_quick_tests_name_existing_files() -> None:
    """A renamed folder would otherwise drop out of ``./check`` silently."""
    assert [name for name in (*quick.QUICK, *quick.EXCEPT) if not (quick.TESTS / name).exists()] == []
    for entry in quick.SLOW:
        file, name = entry.split("::")
        assert f"def {name}(" in (quick.TESTS / file).read_text(encoding="utf-8")


def test_a_release_needs_the_tag_of_its_version() -> None:
    """A forgotten version would otherwise be published under the new tag."""
    check_tag.main(f"v{flocktime.__version__}")
    with pytest.raises(SystemExit, match="the tag is v99.0.0"):
        check_tag.main("v99.0.0")
