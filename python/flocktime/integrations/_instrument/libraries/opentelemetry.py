"""OpenTelemetry. Our propagators and span processors use the clock of the process, unless they have a clock of their own.

No propagator is installed here, because a propagator cannot tell the user's own hosts from third parties.
"""

from __future__ import annotations

from types import ModuleType

from flocktime.integrations._instrument.wrappers import Patch


def patches(_: ModuleType) -> list[Patch]:
    return []
