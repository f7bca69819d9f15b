"""Exempts flocktime's own imports from Python 3.15's ``-X lazy_imports=all``.

A lazy import runs at the first use of its name. In flocktime, that can be inside an import hook, a signal handler, a finaliser or
a forked child, where an import can recurse or deadlock.
"""

from __future__ import annotations

import sys


def keep_imports_eager() -> None:
    """Add a filter in front of the program's own filter, but only if all imports are lazy."""
    if sys.version_info >= (3, 15) and sys.get_lazy_imports() == "all":
        earlier = sys.get_lazy_imports_filter()

        def may_be_lazy(importer: str | None, name: str, fromlist: tuple[str, ...] | None) -> bool:
            if (importer or "").partition(".")[0] == "flocktime":
                return False
            return earlier is None or bool(earlier(importer, name, fromlist))

        sys.set_lazy_imports_filter(may_be_lazy)
