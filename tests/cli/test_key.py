"""``flocktime key new``."""

from __future__ import annotations

import pytest

from flocktime.cli.main import main
from flocktime.flock._keys import checked_keys


def test_a_new_key(capsys: pytest.CaptureFixture[str]) -> None:
    """The output is one valid key with the given id or a random one, and a new secret each time."""
    keys = set()
    for arguments in (["key", "new"], ["key", "new", "--id", "7"], ["key", "new", "--id", "65535"]):
        assert main(arguments) == 0
        (line,) = capsys.readouterr().out.splitlines()
        assert checked_keys(line) == (line,)
        keys.add(line.partition(":")[2])
        if "--id" in arguments:
            assert line.startswith(f"{arguments[-1]}:")
    assert len(keys) == 3


@pytest.mark.parametrize(
    "arguments", [["key"], ["key", "old"], *(["key", "new", "--id", n] for n in ("0", "65536", "x"))]
)
def test_wrong_usage(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """An invalid id or action gives exit code 2 and no key."""
    with pytest.raises(SystemExit) as stopped:
        main(arguments)
    assert stopped.value.code == 2
    assert capsys.readouterr().out == ""
