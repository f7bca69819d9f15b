"""The benchmark of calls after a pause runs."""

import pytest
from benches.python.pauses import __main__ as pauses
from tools.manual.figures.runs import Run


@pytest.mark.skipif(not pauses.has_counter(), reason="needs the CPU's counter")
def test_a_short_run():
    """It measures every published case, and each limit belongs to a case."""
    table = pauses.measure(rounds=1, blocks=5)
    cases = {figure.what for figure in table.figures if figure.unit == "ns"}
    assert cases == {name for name in Run.load("conditions")["pauses"] if " / " not in name}
    assert cases >= pauses.LIMITS.keys()


def test_a_machine_without_the_counter(monkeypatch, capsys):
    """It gets no figures, because those "with the counter" would be wrong."""
    machine = pauses.describe_machine() | {"clock source": "kvm-clock"}
    monkeypatch.setattr(pauses, "describe_machine", lambda: machine)
    assert pauses.main([]) == 2
    assert "clock source tsc" in capsys.readouterr().err
