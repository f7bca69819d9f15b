"""One run of a scenario, in which one request fails."""

import math
import threading
from contextlib import contextmanager

from tests.redis_streams.sweep import checks
from tests.redis_streams.sweep.faults import POSTGRES, REDIS
from tests.redis_streams.sweep.programs import FOLLOW
from tests.redis_streams.sweep.relay import Relay

#: A collector or a flush takes milliseconds. After so many seconds, it has stalled.
STALL_S = 120
#: One fault ends one collector. A second restart is spare, for a timeout on a busy machine.
_RESTARTS = 2
#: How Redis's reply begins and ends if a collector has read all entries. A reply that was read ahead begins differently.
_BATCH = b"*6\r\n"
_NO_ENTRIES = b"\r\n[]\r\n"


class Trial:
    """A program behind a relay, which fails the request with this ``number``. Without a number, no request fails.

    Attributes:
        redis, database: The test's own connections, which bypass the relay.
    """

    def __init__(self, server, database, program, fault, number=math.inf):
        self.redis = server.client
        self.database = database
        self._program = program
        self._steps = []
        self._stop = threading.Event()
        self._checked_commits = 0
        self._has_updated_progress = False
        #: What ``check_progress`` has raised in the relay's threads.
        self._failures = []
        addresses = {REDIS: ("127.0.0.1", server.port), POSTGRES: f"{database.connection.info.host}/.s.PGSQL.5432"}
        self.relay = Relay(addresses, fault, number)
        self.relay.on_executed = self._check_commit
        self.relay.on_reply = self._take_next_step
        self.relay.on_cut_off = self._stop.set

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.relay.cut_off()
        self.relay.close()

    def connect(self):
        """The program's client for Redis."""
        return self._program.connect(self.relay.ports[REDIS])

    def collect(self, steps, retention=None):
        """Run a collector, add each step when it has read all entries, and then stop it. If it ends early, restart it."""
        name = self.database.connection.info.dbname
        url = f"postgresql://postgres@127.0.0.1:{self.relay.ports[POSTGRES]}/{name}?sslmode=disable&gssencmode=disable"
        options = {"name": "test", "retention": retention, "stop": self._stop}
        self._steps = list(steps)
        for _ in range(1 + _RESTARTS):
            self.relay.is_cut_off = False
            self._stop.clear()
            with self._time_limit():
                try:
                    self._program.collect(self.relay.ports[REDIS], url, **options)
                except Exception as error:
                    checks.check_ending(error)
                    ending = repr(error)
                    continue
            if not self.relay.is_cut_off:
                return
            ending = "a kill"
        raise AssertionError(f"the collector keeps ending, at last with {ending}")

    def check_table(self):
        """Check the final table, after a late request has had its effect."""
        self.relay.close()
        if self._failures:
            raise self._failures[0]
        checks.check_rows(self.database)
        if self._program.style == FOLLOW:
            checks.check_counts(self.database)
            checks.check_asides(self.database)
            assert self._checked_commits, "the relay has recognised no commit"

    @contextmanager
    def _time_limit(self):
        """End a collector that has stalled, and raise ``TimeoutError``."""
        has_stalled = threading.Event()

        def give_up():
            has_stalled.set()
            self.relay.cut_off()

        timer = threading.Timer(STALL_S, give_up)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
        if has_stalled.is_set():
            raise TimeoutError(f"the collector has stalled for {STALL_S} s")

    def _check_commit(self, request, reply):
        """With asides or a checkpoint, ``COMMIT`` follows in a later request than the progress."""
        if b"BEGIN ISOLATION" in request:
            self._has_updated_progress = False
        if b"UPDATE flocktime_progress" in request:
            self._has_updated_progress = True
        if self._has_updated_progress and b"COMMIT\0" in reply:
            self._checked_commits += 1
            try:
                checks.check_progress(self.database)
            except AssertionError as failure:
                self._failures.append(failure)

    def _take_next_step(self, reply):
        if not (reply.startswith(_BATCH) and reply.endswith(_NO_ENTRIES)):
            return
        if self._steps:
            self._steps.pop(0).add_to(self.redis)
        else:
            self._stop.set()
