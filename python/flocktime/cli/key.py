"""``flocktime key new``: create a cluster key."""

from __future__ import annotations

import argparse
from typing import Final

from flocktime.cli._shared.console import whole
from flocktime.flock import new_key

DESCRIPTION: Final = "Create the cluster keys with which the members of a flock authenticate their packets."


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", required=True)
    new = actions.add_parser(
        "new",
        help="print a new random key",
        description="Print a new random cluster key, as ID:SECRET. The members of a flock sign their packets with it. Any "
        "process that has the key can influence the flock's time, so treat it like a password. To rotate a key, create "
        "a new key with a different id.",
    )
    new.add_argument("--id", type=whole(1, 65535), metavar="N", help="id of the key, 1 to 65535 (default: random)")


def run(options: argparse.Namespace) -> int:
    print(new_key(options.id))
    return 0
