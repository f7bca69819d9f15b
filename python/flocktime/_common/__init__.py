"""The Python half of the clock, which both backends share: exceptions, argument checks, statistics and the slower methods."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any, Self

if sys.version_info >= (3, 15) and sys.get_lazy_imports() == "all":
    from flocktime._process.eager_imports import may_be_lazy_outside_flocktime

    sys.set_lazy_imports_filter(may_be_lazy_outside_flocktime(sys.get_lazy_imports_filter()))

if TYPE_CHECKING:
    from typing import final as final  # other modules import it from here
else:

    def final(kind: type) -> type:
        """Like ``typing.final``, but also at run time, so that both backends refuse the same subclasses."""

        def refuse(_: object) -> None:
            raise TypeError(f"type '{kind.__module__}.{kind.__name__}' is not an acceptable base type")

        kind.__init_subclass__ = classmethod(refuse)
        return kind


class Single:
    """An object whose copies are the object itself, so that a copy of settings refers to the same clock or flock."""

    __slots__ = ()

    def __copy__(self) -> Self:
        return self

    def __deepcopy__(self, memo: object) -> Self:
        return self


class Paused:
    """The result of ``ManualSource.pause``, for a ``with`` block."""

    __slots__ = ("_source",)

    def __init__(self, source: Any) -> None:
        self._source = source

    def __enter__(self) -> None:
        return None

    def __exit__(self, *_: object) -> None:
        self._source.resume()


def export_from(home: str, module: dict[str, Any]) -> None:
    """Let tracebacks and pickles name ``home`` for the public classes of a module. ``module`` is its ``globals()``."""
    for name, value in module.items():
        if isinstance(value, type) and value.__module__ == module["__name__"] and not name.startswith("_"):
            value.__module__ = home
