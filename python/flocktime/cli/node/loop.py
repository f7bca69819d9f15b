"""The main loop of a node: signals, warnings, changes of the flock's state, and a check of everything else once a second."""

from __future__ import annotations

import logging
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from logging.handlers import QueueHandler
from queue import Empty, SimpleQueue
from types import FrameType
from typing import Final

from flocktime import ClockError, EpochError, Timestamp
from flocktime._common.quoting import printable
from flocktime._process.deadline import Deadline
from flocktime.cli._shared.console import CommandError
from flocktime.cli._shared.platforms import handling, stop_signals
from flocktime.cli._shared.status_text import state_text
from flocktime.cli.node.files import ReadFailed, WatchedFile
from flocktime.cli.node.output import Output
from flocktime.events._waiting import take
from flocktime.flock import Flock, StateChange
from flocktime.flock._problems import replaced_text
from flocktime.web._verdict import ENDED

_INTERVAL_S: Final = 1.0
#: A new epoch needs a quorum. The node reports that it waits after so many seconds, and then once a minute.
_QUORUM_DELAY: Final = 20

#: What wakes the main loop. Unlike ``queue.Queue``, this queue may be used in a signal handler.
Events = SimpleQueue[StateChange | signal.Signals | logging.LogRecord]


@dataclass
class Node:
    """A flock member with its output and the files that it follows."""

    flock: Flock
    output: Output
    peers: Sequence[str] = ()  #: from the command line; those in ``peers_file`` are added
    peers_file: WatchedFile | None = None
    key_file: WatchedFile | None = None
    new_epoch: str | None = None  #: the reason for a new epoch, which begins as soon as there is a quorum
    events: Events = field(default_factory=SimpleQueue)
    _checks: int = 0
    _unread: set[str] = field(default_factory=set)  #: "peers" or "keys", if reading that file must be repeated
    _noted: Sequence[str] = ()

    def run(self, status_address: str | None, notes: Sequence[str]) -> int:
        """Run until a signal comes (returns 0) or the member fails (returns 1)."""
        with _stop_signals(self.events.put), self.output:
            self.output.started(self.flock, status_address)
            for note in notes:
                self.output.note(note)
            self.flock.on_state(self.events.put)
            turn = Deadline(_INTERVAL_S)
            while True:
                try:
                    event = take(self.events, turn.left())
                except Empty:
                    turn = Deadline(_INTERVAL_S)
                    if not self._check():
                        return 1
                    continue
                if isinstance(event, signal.Signals):
                    self.output.stopped(f"stopped by {event.name}")
                    return 0
                if isinstance(event, logging.LogRecord):
                    self.output.warning(event.getMessage(), self.flock.status())
                else:
                    self.output.changed(event, self.flock.status())

    def _check(self) -> bool:
        """What is due once a second. False: the member's thread has ended, and cannot be started again."""
        self._update("peers", self.peers_file, lambda peers: self.flock.set_peers([*self.peers, *peers]))
        self._update("keys", self.key_file, self.flock.rotate)
        status = self.flock.status()
        self.output.status(status)
        self._checks += 1
        if self._checks % 60 == 0:
            self.output.summary(status)
        urgent = list(status.resolve_errors)
        if status.replaced_by is not None:
            urgent.append(replaced_text(status.replaced_by))
        for text in urgent:
            if text not in self._noted:
                self.output.note(text)
        self._noted = urgent
        if status.state in ENDED:
            self.output.stopped(f"{status.state}: {status.io.get('failure')}")
            return False
        if self.new_epoch is not None:
            self._begin_epoch(self.new_epoch)
        return True

    def _update(self, name: str, file: WatchedFile | None, apply: Callable[[tuple[str, ...]], None]) -> None:
        if file is None:
            return
        has_changed = file.has_changed()
        if not has_changed and name not in self._unread:
            return
        self._unread.discard(name)
        try:
            entries = file.read()
            apply(entries)
        except ReadFailed as error:
            self._unread.add(name)
            if has_changed:
                self.output.note(f"{name} not updated: {error}")
        except (CommandError, ClockError, ValueError) as error:
            self.output.note(f"{name} not updated: {error}")
        else:
            note = f"{len(entries)} {name} read from {file.path}"
            if name == "keys":
                note += f" (ids {', '.join(key.partition(':')[0] for key in entries)}; the first signs)"
            self.output.note(note)

    def _begin_epoch(self, reason: str) -> None:
        try:
            timestamp = self.flock.advance_epoch(reason)
        except EpochError as error:
            if error.epoch == Timestamp.MAX.epoch:
                self.new_epoch = None
                self.output.note(str(error))
            elif self._checks % 60 == _QUORUM_DELAY:
                status = self.flock.status()
                votes = f"{state_text(status)}, {status.voters} voted"
                if status.state == "synchronised":
                    votes += ". If fewer than three members run, see step 4 of docs/operations/runbook-wrong-clock.md"
                self.output.note(f"waiting for a quorum to begin the new epoch: {votes}")
            return
        self.new_epoch = None
        self.output.note(f"epoch {timestamp.epoch} begins at {timestamp}: {reason}")


@contextmanager
def collect_warnings(events: Events) -> Iterator[None]:
    """Put flocktime's warnings into the queue, so that only the main loop writes to the output."""
    logger = logging.getLogger("flocktime")
    handler = QueueHandler(events)
    handler.setLevel(logging.WARNING)
    logger.addHandler(handler)
    try:
        yield
    except CommandError:
        # The node could not start, so it has no output. Its warnings may explain the error.
        while not events.empty():
            event = events.get()
            if isinstance(event, logging.LogRecord):
                print(f"flocktime node: warning: {printable(event.getMessage())}", file=sys.stderr)
        raise
    finally:
        logger.removeHandler(handler)


@contextmanager
def _stop_signals(put: Callable[[signal.Signals], None]) -> Iterator[None]:
    """Report the signals that ask it to end. A second signal has its default effect: it kills a node that cannot stop."""
    # nohup ignores SIGHUP.
    handled = [each for each in stop_signals() if each.name != "SIGHUP" or signal.getsignal(each) is not signal.SIG_IGN]

    def handle(number: int, _frame: FrameType | None) -> None:
        for each in handled:
            signal.signal(each, signal.SIG_DFL)
        put(signal.Signals(number))

    with handling(handled, handle):
        yield
