"""Reads which modules are public, and imports them."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from types import ModuleType
from unittest.mock import patch

from tests.repository import ROOT

POLICY = ROOT / "docs/operations/compatibility.md"
#: Internal modules without an underscore. Stored pickles contain their names, so they must never be renamed.
NAMED_BY_PICKLES = {
    "flocktime.flock.status",
    "flocktime.order.delivery",
    "flocktime.order.merge",
    "flocktime.order.version_vector",
    "flocktime.simulation.outcome",
    "flocktime.stream.folds",
    "flocktime.stream.outcomes",
    "flocktime.stream.query",
    "flocktime.stream.times",
    "flocktime.stream.triggers",
    "flocktime.stream.windows",
}


def public_modules() -> list[str]:
    """The modules in the table of the section "What is public" of the policy."""
    section = POLICY.read_text(encoding="utf-8").partition("\n## What is public\n")[2].partition("\n## ")[0]
    rows = [line for line in section.splitlines() if line.startswith("|")]
    return re.findall(r"`(flocktime[\w.]*)`", "\n".join(rows))


def imported(name: str) -> ModuleType:
    """Import a module of flocktime, even if it needs a Django project."""
    with _django_project() if name.endswith("replication.django") else nullcontext():
        return importlib.import_module(name)


@contextmanager
def _django_project() -> Iterator[None]:
    """Lets a module define an abstract model. A process can configure a real project only once, and other tests do that."""
    from django.apps import apps
    from django.conf import UserSettingsHolder, global_settings, settings

    with (
        patch.object(settings, "_wrapped", UserSettingsHolder(global_settings)),
        patch.object(apps, "apps_ready", True),
    ):
        yield
