"""Exempts flocktime's own imports from Python 3.15's ``-X lazy_imports=all``.

A lazy import runs at the first use of its name. In flocktime, that can be inside an import hook, a signal handler, a finaliser or
a forked child, where an import can recurse or deadlock.
"""

from __future__ import annotations

from collections.abc import Callable

Filter = Callable[[str | None, str, tuple[str, ...] | None], bool]


def may_be_lazy_outside_flocktime(earlier: Filter | None) -> Filter:
    """Return a filter that passes all other imports to the program's own filter, if it has one."""

    def may_be_lazy(importer: str | None, name: str, fromlist: tuple[str, ...] | None) -> bool:
        if (importer or "").partition(".")[0] == "flocktime":
            return False
        return earlier is None or bool(earlier(importer, name, fromlist))

    return may_be_lazy
