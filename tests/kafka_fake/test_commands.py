"""The Kafka commands that messages suggest can be pasted into a shell."""

import shlex
from types import SimpleNamespace

from flocktime.stream.kafka._client.group import Group


def test_the_reset_command_quotes_the_group_and_the_servers():
    """Kafka accepts any text as a group id, and spaces between the servers."""
    group = SimpleNamespace(name="Bob's minutes", topic=SimpleNamespace(name="orders", servers="a:9092, b:9092"))
    words = shlex.split(Group._reset_command(group, [0, 2]))
    assert words[1:7] == ["--bootstrap-server", "a:9092, b:9092", "--group", "Bob's minutes", "--topic", "orders:0,2"]
