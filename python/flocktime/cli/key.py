"""``flocktime key new``: create a cluster key."""

from __future__ import annotations

import argparse
from typing import Final

from flocktime.cli.console import whole
from flocktime.flock import new_key

DESCRIPTION: Final = "Keys of a flock."


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True)
    new = actions.add_parser(
        "new",
        help="print a new random key",
        description="Print a new random key, ID:SECRET. All members of a flock sign their packets with it. Every "
        "process that has the key can influence the flock's time, so keep it like a password. To replace a key, create "
        "one with another id.",
    )
    new.add_argument("--id", type=whole(1, 65535), metavar="N", help="id of the key, 1 to 65535 (default: random)")


def run(options: argparse.Namespace) -> int:
    print(new_key(options.id))
    return 0
