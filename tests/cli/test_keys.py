"""``Flock``, ``instrument()`` and the commands read keys alike, and their errors contain no secret."""

import pytest

from flocktime import Flock
from flocktime.cli.main import main
from flocktime.cli.node.files import keys_from_environment, read_keys
from flocktime.flock import new_key
from flocktime.integrations._instrument.variables import read_membership
from tests.backends import needs_compiled_backend

pytestmark = needs_compiled_backend

OLD, NEW = new_key(1), new_key(2)


@pytest.fixture(autouse=True)
def _variables(monkeypatch):
    monkeypatch.setenv("FLOCKTIME_PEERS", "127.0.0.1")
    monkeypatch.setenv("FLOCKTIME_LISTEN", "127.0.0.1")
    monkeypatch.setenv("FLOCKTIME_KEY", OLD)


@pytest.mark.parametrize("form", ["{},{}", "{}, {},", "{} {}", "{}\r\n{}\n", "# old, don't use\n{}\n\n  # new\n{}"])
def test_the_keys_of_a_rotation(form, monkeypatch, tmp_path):
    """One text means the same two keys everywhere."""
    text, file = form.format(OLD, NEW), tmp_path / "key"
    file.touch(mode=0o600)
    file.write_text(text)
    monkeypatch.setenv("FLOCKTIME_KEY", text)
    assert read_membership().keys == keys_from_environment("FLOCKTIME_KEY") == read_keys(file) == (OLD, NEW)
    with Flock(key=text) as both, Flock(key=OLD) as old, Flock(key=NEW) as new:
        for sender, receiver in [(both, old), (new, both)]:
            receiver.receive(sender.header(to="other"))  # An unknown key would raise HeaderError.


@pytest.mark.parametrize("quote", ["'", '"'])
@pytest.mark.parametrize("variable", ["FLOCKTIME_KEY", "FLOCKTIME_PEERS", "FLOCKTIME_LISTEN"])
def test_quotes_in_a_variable(variable, quote, monkeypatch):
    """The error names the quotes that an env file has left."""
    monkeypatch.setenv(variable, quote + OLD + quote)
    with pytest.raises(ValueError, match=f"{variable}.*quotes") as caught:
        read_membership()
    assert OLD[2:10] not in str(caught.value)


@pytest.mark.parametrize(("peer", "cause"), [("a:7700,b:7700", "comma"), ("a,b", "comma"), ("'a:7700'", "quotes")])
def test_punctuation_in_a_peer(peer, cause, capsys):
    """The error names the real cause."""
    assert main(["move", "--listen", "127.0.0.1:0", "--peer", peer]) == 2
    assert cause in capsys.readouterr().err


def test_a_key_as_an_address():
    """``Flock`` says that it got a key, and hides the secret."""
    for arguments in ([OLD], ["127.0.0.1:0", [OLD]], ["127.0.0.1:0", lambda: [OLD]]):
        with pytest.raises(ValueError, match=r"not cluster keys, got '1:\.\.\.'"):
            Flock(*arguments)


NODE_OPTIONS = ["", "--key", "--key-env", "--key-file", "--peer", "--peers-file", "--listen", "--status", "--round"]


@pytest.mark.parametrize(
    "command",
    ["", "key", "key new --id", "status", "move --peer a..b:1 --key-env"]
    + [f"node --listen 127.0.0.1:0 {option}" for option in NODE_OPTIONS],
)
def test_a_misplaced_key(command, capsys):
    """The command fails without printing even the start of a secret."""
    for keys in (OLD, f"{OLD},{NEW}", f"{OLD}\n{NEW}"):
        try:
            code = main([*command.split(), keys])
        except SystemExit as end:
            code = end.code
        output = "".join(capsys.readouterr())
        assert code in (2, 3)
        assert OLD[2:8] not in output
        assert NEW[2:8] not in output
