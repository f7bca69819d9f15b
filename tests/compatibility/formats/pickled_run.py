"""A pickled ``Run``, which contains its query and its open windows."""

from __future__ import annotations

import pickle
from pathlib import Path

from tests.compatibility.formats.common import Results
from tests.compatibility.formats.saved_run import RECORDS, SAVED_AFTER, _outcome
from tests.compatibility.formats.stream_pickles import _with_each_fold


def write(folder: Path) -> None:
    run = _with_each_fold().start()
    run.feed(RECORDS[:SAVED_AFTER])
    (folder / "run.pickle").write_bytes(pickle.dumps(run, 4))


def read(folder: Path) -> Results:
    run = pickle.loads((folder / "run.pickle").read_bytes())
    yield "continued", [_outcome(each) for each in (*run.feed(RECORDS[SAVED_AFTER:]), *run.finish())]
