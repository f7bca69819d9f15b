"""The tools of ``./check``: no test may be left out without notice."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version
from tools.release import check_tag
from tools.steps import pip_index, skips

import flocktime
from tests.compatibility.versions import PREVIOUS_VERSION
from tests.interpreters import run_python
from tests.repository import ROOT

TESTS = """
import pytest

@pytest.mark.parametrize("number", range(2))
def test_expected(number):
    pytest.skip("takes an hour; runs with --campaign")
"""
WITHOUT_PACKAGE = "import pytest\npytest.skip('PostgreSQL is not installed', allow_module_level=True)"
WRONG_RESULT = """
def test_wrong_result():
    print("No module named 'accelerator'")
    assert 1 + 1 == 3
"""
HANGING_FORKS = """
import os, signal
from tests.children import forked

def test_forks(tmp_path, monkeypatch):
    monkeypatch.setattr("tests.waiting.LIMIT_S", 0.1)
    os.register_at_fork(after_in_child=signal.pause)
    forked([lambda: None] * 2, tmp_path)
"""
MARKED_PROJECT = {
    "tests/__init__.py": f"__path__.append({str(ROOT / 'tests')!r})",  # for the helpers that conftest.py imports
    "tests/test_mixed.py": "import pytest\ndef test_quick(): pass\n@pytest.mark.slow\ndef test_marked(): pass",
    "tests/test_file.py": "# pytest: slow\nprint('slow import')\ndef test_file(): pass",
    "tests/folder/__init__.py": "# pytest: slow",
    "tests/folder/conftest.py": "print('slow import')",
    "tests/folder/test_folder.py": "def test_folder(): pass",
}


def report_of(folder: Path, *modules: str) -> Path:
    """The report of a real run of pytest."""
    for number, text in enumerate(modules):
        (folder / f"test_{number}.py").write_text(text, encoding="utf-8")
    command = ["-m", "pytest", "--junit-xml=slow_python.xml", "--disable-plugin-autoload"]
    run_python(*command, cwd=folder)
    return folder / "slow_python.xml"


@pytest.mark.processes
def test_expected_skips_are_listed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Skips are counted by reason, and expected ones pass in CI."""
    assert skips.check(report_of(tmp_path, TESTS), strict=True)
    assert capsys.readouterr().out.strip() == "2 skipped in slow_python: takes an hour; runs with --campaign"


@pytest.mark.processes
def test_an_unexpected_skip_fails_in_ci(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """That also holds for a module that is skipped as a whole. Outside CI, the skip is only listed."""
    report = report_of(tmp_path, TESTS, WITHOUT_PACKAGE)
    assert skips.check(report, strict=False)
    assert not skips.check(report, strict=True)
    assert "1 skipped in slow_python: PostgreSQL is not installed  NOT EXPECTED" in capsys.readouterr().out


@pytest.mark.processes
def test_a_failed_test_is_not_skipped(tmp_path: Path) -> None:
    """That also holds if its output mentions a missing module."""
    (tmp_path / "test_wrong.py").write_text(WRONG_RESULT, encoding="utf-8")
    options = ["-p", "tests.conftest", "--disable-plugin-autoload"]
    done = run_python("-m", "pytest", *options, tmp_path, check=False, cwd=ROOT)
    assert (done.returncode, "1 failed" in done.stdout) == (1, True)


@pytest.mark.processes
def test_without_hypothesis_one_line_names_the_remedy() -> None:
    """No traceback hides that line."""
    program = "import sys, pytest; sys.modules['hypothesis'] = None; sys.exit(pytest.main())"
    command = ["-c", program, "--disable-plugin-autoload", "--collect-only"]
    done = run_python(*command, check=False, cwd=ROOT)
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert done.stderr.strip() == "ERROR: the tests need Hypothesis: pip install -e '.[testing]'"


def selected_steps(*names: str) -> set[str]:
    """The steps that nox would run for these names."""
    pytest.importorskip("nox")
    program = "import json, nox, noxfile; print(json.dumps({n: s.requires for n, s in nox.registry.get().items()}))"
    required = json.loads(run_python("-c", program, cwd=ROOT).stdout)
    steps = list(names)
    for step in steps:
        steps += required[step]
    return set(steps)


def steps_in(module: str) -> set[str]:
    """The steps that a file of ``tools/steps`` defines."""
    text = (ROOT / f"tools/steps/{module}.py").read_text(encoding="utf-8")
    return set(re.findall(r"^@nox.session.*\ndef (\w+)", text, re.MULTILINE))


@pytest.mark.processes
@pytest.mark.parametrize("groups", [("rest",), ("ci_first", "ci_second")])
def test_ci_runs_every_step(groups: tuple[str, ...]) -> None:
    """A new step must be added to a group, both for one machine and for two machines."""
    assert {"lint", "kafka"} <= steps_in("quick") | steps_in("rest") <= selected_steps("quick", *groups)


@pytest.mark.processes
def test_a_release_runs_every_step() -> None:
    """A new step must be added to the group."""
    assert {"fuzz"} <= steps_in("release") <= selected_steps("release")


@pytest.mark.processes
@pytest.mark.skipif(os.name != "posix", reason="needs bash")
def test_check_prints_help():
    """The help lists the commands, and says how to list the steps."""
    done = subprocess.run(["bash", ROOT / "check", "--help"], capture_output=True, text=True, check=True)
    assert {"dev", "all", "--list"} <= set(done.stdout.split())


def test_uv_gets_the_index_of_pip() -> None:
    """pip's order of precedence applies, and the user's own variables stay."""
    listing = r"""
:env:.index-url='https://a.example/?key=1'
download.trusted-host='b.example'
global.cert='company.pem'
global.extra-index-url='https://b.example'
install.extra-index-url='\nhttps://c.example\nhttps://d.example'
install.index-url='https://b.example'
"""
    assert pip_index.variables(listing, {"SSL_CERT_FILE": "own.pem"}) == {
        "UV_INDEX_URL": "https://a.example/?key=1",
        "UV_EXTRA_INDEX_URL": "https://c.example https://d.example",
        "UV_INDEX_STRATEGY": "unsafe-first-match",
    }
    assert pip_index.variables("", {}) == {}


def lines_of_pins(name: str) -> list[str]:
    """The lines of a file in ``tools/pins``, without comments."""
    lines = (ROOT / "tools/pins" / name).read_text(encoding="utf-8").splitlines()
    return [text for line in lines if (text := line.partition("#")[0].strip())]


def test_every_package_is_pinned() -> None:
    """Otherwise, its next release could fail a fresh clone. The pins contain only versions, and no index."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    lists = project["project"]["optional-dependencies"] | project["dependency-groups"]
    sources = {
        "build.txt": project["build-system"]["requires"] + lines_of_pins("build.in"),
        "flink.txt": lists.pop("flink") + lists.pop("check-flink"),
        "check.txt": lines_of_pins("check.in"),
    }
    sources["check.txt"] += [entry for entries in lists.values() for entry in entries if isinstance(entry, str)]
    for file, requirements in sources.items():
        pins = dict(line.split()[0].split("==") for line in lines_of_pins(file))
        for needed in map(Requirement, requirements):
            version = pins.get(canonicalize_name(needed.name))
            assert version and needed.specifier.contains(version, prereleases=True), f"run ./check pin for {needed}"


@pytest.mark.processes
@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", "quick"),
        ("--lf", "quick"),
        ("tests --only quick", "quick"),
        ("--only slow", "marked file folder"),
        ("tests", "quick marked file folder"),
        ("--campaign", "quick marked file folder"),
        ("tests/test_mixed.py::test_marked", "marked"),
        ("-k test_folder", "folder"),
    ],
)
def test_slow_tests_run_only_on_request(arguments, expected, tmp_path):
    """The quick run imports no slow file or conftest, and plain ``pytest`` says how to run the other tests."""
    for name, text in MARKED_PROJECT.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    for name in ("pyproject.toml", "tests/conftest.py", "tests/quick.py"):
        shutil.copy(ROOT / name, tmp_path / name)
    output = run_python("-m", "pytest", "--disable-plugin-autoload", "-sv", *arguments.split(), cwd=tmp_path).stdout
    assert set(re.findall(r"::test_(\w+) PASSED", output)) == set(expected.split())
    assert ("slow import" in output) == ("folder" in expected)
    assert ("'pytest tests'" in output) == (arguments in ("", "--lf"))


@pytest.mark.processes
def test_without_an_installation_one_line_names_the_remedy():
    """No traceback hides that line."""
    program = "import sys, pytest; sys.modules['flocktime'] = None; sys.exit(pytest.main())"
    done = run_python("-c", program, "--disable-plugin-autoload", "--collect-only", check=False, cwd=ROOT)
    assert done.returncode == 1
    assert done.stderr.strip() == "ERROR: the tests need an installed flocktime: pip install -e '.[testing]'"


def test_the_version_is_higher_than_the_previous_release() -> None:
    """Otherwise ``pip install --upgrade`` keeps the old code, and exits with 0."""
    assert Version(flocktime.__version__) > Version(PREVIOUS_VERSION)


def test_pip_and_the_changelog_have_the_same_version() -> None:
    """pip decides by the version of the wheel, which maturin takes from Cargo.toml."""
    cargo = tomllib.loads((ROOT / "Cargo.toml").read_text(encoding="utf-8"))
    assert cargo["workspace"]["package"]["version"] == flocktime.__version__
    assert f"\n## {flocktime.__version__}" in (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")


def test_a_release_needs_the_tag_of_its_version() -> None:
    """A forgotten version would otherwise be published under the new tag."""
    check_tag.main(f"v{flocktime.__version__}")
    with pytest.raises(SystemExit, match="the tag is v99.0.0"):
        check_tag.main("v99.0.0")


@pytest.mark.processes
@pytest.mark.parametrize(
    ("body", "options", "evidence"),
    [
        ("threading.Event().wait()", ["-o", "faulthandler_timeout=1"], "Timeout"),
        ("thread = threading.Thread(target=lambda: 1 / 0); thread.start(); thread.join()", [], "ZeroDivisionError"),
        (
            "warnings.warn_explicit('old', DeprecationWarning, 'clock.py', 1, 'flocktime.clock')",
            [],
            "DeprecationWarning",
        ),
    ],
    ids=["hang", "crashed thread", "warning"],
)
def test_a_silent_fault_fails_its_test(body, options, evidence, tmp_path):
    """That is due to the settings in ``pyproject.toml``."""
    test = tmp_path / "test_fault.py"
    test.write_text(f"import threading, warnings\ndef test_fault():\n    {body}\n")
    done = run_python(
        "-m", "pytest", "-c", ROOT / "pyproject.toml", "--disable-plugin-autoload", *options, test, check=False
    )
    assert (done.returncode, evidence in done.stdout + done.stderr) == (1, True)


@pytest.mark.processes
@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_children_that_hang_in_a_fork_hook_fail_their_test(tmp_path):
    """They are killed too, or pytest's output would never end."""
    (tmp_path / "test_forks.py").write_text(HANGING_FORKS)
    done = run_python("-m", "pytest", "--disable-plugin-autoload", "--tb=line", check=False, cwd=tmp_path)
    assert (done.returncode, "the forked children" in done.stdout) == (1, True)
