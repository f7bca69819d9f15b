"""Names and mistakes in the scenario files of ``flocktime sim``."""

import json

import pytest

from flocktime.cli.main import main
from tests.backends import needs_compiled_backend

pytestmark = needs_compiled_backend


@pytest.fixture
def sim(tmp_path, capsys):
    def run(fields, *options):
        path = tmp_path / "scenario.json"
        path.write_text(json.dumps({"name": 'é "[{,\\', "nodes": 2, "seconds": 2, **fields}))
        return main(["sim", "--file", str(path), *options]), *capsys.readouterr()

    return run


@pytest.mark.slow
def test_a_name_stays_text(sim, tmp_path):
    """Markup, emoji codes, formulas and control characters are shown, not interpreted."""
    pytest.importorskip("rich")
    pytest.importorskip("matplotlib")
    name, chart = r"[/b] :smile: $\nothing^$ ", tmp_path / "chart.svg"
    code, output, _ = sim({"name": f"{name}\x1b[2J\n"}, "--plot", str(chart))
    assert code == 0
    for shown in (output, chart.read_text(encoding="utf-8")):
        assert rf"{name}\x1b[2J\n" in shown


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        *(({"nodes": value}, "nodes") for value in ("4", 2.5, -1, None, True, [4], {"a": 4})),
        ({"name": 5}, "name"),
        ({"sample_every_s": "1"}, "sample_every_s"),
        ({"network": {"delay": 5}}, "network.delay"),
        ({"faults": {}}, "faults"),
        ({"faults": [{"members": [1]}]}, "faults[0].members"),
        ({"faults": [{"members": {"list": [0, "1"]}}]}, "faults[0].members.list[1]"),
        ({"faults": [{"members": {"list": [0, [1]]}}]}, "faults[0].members.list[1]"),
    ],
)
def test_a_wrong_type_names_its_field(sim, fields, path):
    """The message has the whole path, and no position in a text that the user has not written."""
    code, _, message = sim(fields, "--json", "--seconds", "3")
    assert code == 2
    assert f" {path}: " in message
    assert "column" not in message
