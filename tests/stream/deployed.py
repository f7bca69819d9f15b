"""A small query and its log, for tests that stop and continue a run."""

from __future__ import annotations

import flocktime.stream as fs

QUERY = fs.Stream(time="at", arrival="at", unit="s").window(fs.Tumbling(10), by="key").agg(n=fs.count())
LOG = [{"at": 1, "key": "a"}, {"at": 1, "key": "b"}, {"at": 10, "key": "c"}]
