"""The trial of ``tests/campaigns/service``, shortened. ``--campaign`` runs it in full."""

from __future__ import annotations

import shutil
import sys

import pytest

from tests.backends import needs_compiled_backend
from tests.campaigns.limits import assert_limits

pytestmark = [
    pytest.mark.processes,
    needs_compiled_backend,
    pytest.mark.skipif(sys.platform != "linux", reason="the trial is for Linux"),
]


def test_no_record_is_lost(campaign: bool) -> None:
    """While workers are killed and the configuration changes, all records of living workers are written, in order."""
    for needed in ("fastapi", "gunicorn", "opentelemetry.instrumentation.logging.handler"):
        pytest.importorskip(needed, reason=f"{needed} is not installed")
    from tests.campaigns.service.trial import measure

    hardened = "kill" if shutil.which("systemd-analyze") else "none"
    assert_limits(measure(requests=10_000 if campaign else 200, filter=hardened))
