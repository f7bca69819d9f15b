"""What differs between backends and versions of flocktime."""

from __future__ import annotations

import pytest

from flocktime import BACKEND
from flocktime._common.former_names import ATTRIBUTES

#: Attributes of earlier versions, which ``tests/compatibility`` tests.
FORMER_NAMES = {path.rpartition(".")[2] for path in ATTRIBUTES}

#: For tests that start such programs. A test that raises ``CompiledBackendRequired`` itself is skipped without it.
needs_compiled_backend = pytest.mark.skipif(
    BACKEND == "pure", reason="the pure-Python backend has no flocks, host pages and simulator"
)
