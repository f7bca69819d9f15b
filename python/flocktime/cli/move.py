"""``flocktime move``: move the time of a running flock to its reference."""

from __future__ import annotations

import argparse
import logging
import sys
import time
from pathlib import Path
from typing import Final

from flocktime import ClockError, FlockError
from flocktime._backend import require_compiled_backend
from flocktime.cli._shared.console import CommandError, number
from flocktime.cli.node.files import keys_from_environment, read_keys, read_peers
from flocktime.flock import Flock, FlockStatus, JointStep
from flocktime.flock._problems import distance_text, problems, span, split_text
from flocktime.flock._split import find_split

DESCRIPTION = """\
Step a running flock to its reference, which is UTC according to the anchors, or else the time of most OS clocks. All members
step at the same instant, without downtime. A step back also starts a new epoch, so that timestamps keep increasing. Without
--yes, this is a dry run. The exit code is 0 if the flock is at its reference or can be moved there, and 1 otherwise,
for example if the flock is split."""

#: The command listens for so many rounds, in which it asks each of its partners three times.
_LISTENING_ROUNDS: Final = 12
#: If no member has a vote after so many rounds, the command gives up.
_MAX_ROUNDS: Final = 30


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--peer",
        action="append",
        default=[],
        metavar="HOST:PORT",
        help="address of a member, or a host name that resolves to several; may be repeated. Give at least three members",
    )
    add("--peers-file", type=Path, metavar="PATH", help="file with the addresses of members, one per line")
    keys = parser.add_mutually_exclusive_group()
    keys.add_argument("--key-file", type=Path, metavar="PATH", help="file with the cluster keys, one per line")
    keys.add_argument("--key-env", metavar="NAME", help="read the cluster keys from this environment variable")
    add("--listen", default="0.0.0.0:0", metavar="HOST:PORT", help="UDP address to listen on (default: 0.0.0.0:0)")
    add(
        "--round",
        type=number(0.01, 3600),
        default=1.0,
        metavar="SECONDS",
        help="time between polling rounds, as configured on the members (default: 1)",
    )
    add("--yes", action="store_true", help="really make the step; only another step can undo it")


def run(options: argparse.Namespace) -> int:
    require_compiled_backend("Moving a flock")
    logging.getLogger("flocktime").addHandler(logging.NullHandler())  # the command prints what matters here
    with _observer(options) as flock:
        _say(f"Listening to the flock for {_LISTENING_ROUNDS * options.round:g} s.")
        try:
            status = _listen(flock, options.round)
            _check_split(status)
            _say(*_findings(status))
            step = flock.move_to_reference(dry_run=True)
            if step is None:
                _say("Nothing to do: the flock corrects an offset this small by itself.")
                return 0
            _say(_effect(step))
            if not options.yes:
                _say("Nothing was changed. If the reference is right, run this command again with --yes.")
                return 0
            _say(
                f"Announcing the step, which takes {30 * options.round:g} s. Interrupting the command does not cancel it."
            )
            flock.move_to_reference()
        except FlockError as error:
            print(f"flocktime move: {error}", file=sys.stderr)
            return 1
        _say(f"Done: {distance_text(flock.status())}.")
    return 0


def _observer(options: argparse.Namespace) -> Flock:
    """A member that only monitors, so that the clock of this host has no say in where the flock goes."""
    peers = [*options.peer, *(read_peers(options.peers_file) if options.peers_file else ())]
    if not peers:
        raise CommandError("no member of the flock is given: use --peer or --peers-file")
    keys = read_keys(options.key_file) if options.key_file else None
    if options.key_env is not None:
        keys = keys_from_environment(options.key_env)
    try:
        return Flock(options.listen, peers, key=keys, steer=False, anchor=False, round=options.round)
    except (ClockError, ValueError) as error:
        raise CommandError(str(error)) from None


def _listen(flock: Flock, round_s: float) -> FlockStatus:
    """The status once the members have answered. Raises ``FlockError`` if they do not."""
    while (status := flock.status()).round < _MAX_ROUNDS and status.state == "monitoring":
        if status.round >= _LISTENING_ROUNDS and status.voters:
            return status
        time.sleep(round_s / 4)
    raise FlockError("; ".join(["no member of the flock has a vote", *problems(status).values()]))


def _check_split(status: FlockStatus) -> None:
    """Raise ``FlockError`` if the flock is split, unless a large majority needs a step and can make it."""
    if (split := find_split(status)) is None:
        return
    if split.is_deep or not status._is_far_from_reference:
        raise FlockError(f"{split_text(split)}. Moving the flock does not end a split")
    _say(f"Warning: {split_text(split)}.")


def _findings(status: FlockStatus) -> list[str]:
    distance = distance_text(status)
    lines = [f"Members heard: {status.peers_heard}. {distance[0].upper()}{distance[1:]}."]
    if (reference := status.reference) is not None:
        side = "behind" if reference.os_median_us < 0 else "ahead of"
        lines.append(
            f"{reference.agreeing} of {reference.clocks} OS clocks agree, and are {span(abs(reference.os_median_us))} {side} "
            "the flock."
        )
        if reference.confirming and status._is_far_from_reference:
            lines.append(
                f"Clocks that confirm the flock's time instead: {reference.confirming}. Check which side is right."
            )
    return lines


def _effect(step: JointStep) -> str:
    if step.begins_epoch:
        return (
            f"The flock would step back by {span(-step.by_us)}, and begin a new epoch. New timestamps then sort after all "
            "earlier ones, although they show an earlier time."
        )
    return f"The flock would step forward by {span(step.by_us)}. Records in flight become late for stream windows."


def _say(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)
