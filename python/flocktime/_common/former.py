"""Makes modules, classes and JSON follow the tables of ``former_names.py``."""

from __future__ import annotations

import sys

from flocktime._common.former_names import ADVICE, ATTRIBUTES, JSON_KEYS, MEMBERS, MODULES, PICKLED

TYPE_CHECKING = False  # importing typing costs more than all of this package
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any


def keep_names(module: dict[str, Any]) -> None:
    """Give a module its former members and submodules, and its classes their former attributes.

    Args:
        module: the ``globals()`` of the module, after all its classes are defined.
    """
    home = module["__name__"]
    module.setdefault("__getattr__", _finder(home, home))
    for name, present in _below(home, MODULES).items():
        path = f"{home}.{name}"
        module[name] = sys.modules[path] = type(sys)(path)
        module[name].__spec__ = type(__spec__)(path, None)  # ``find_spec`` raises for a module without one
        vars(module[name])["__getattr__"] = _finder(path, present)
    for name in {path.split(".")[-2] for path in ATTRIBUTES if path.rsplit(".", 2)[0] == home}:
        kind = getattr(sys.modules[home], name)  # unlike ``module[name]``, this resolves a lazy import
        _keep_attributes(kind, _below(f"{home}.{name}", ATTRIBUTES))


def add_keys(name: str, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the JSON object ``name`` that has the former keys beside the present ones, also in its parts."""

    def added(path: str, value: Any) -> Any:
        if isinstance(value, dict):
            return add_keys(path, value)
        if isinstance(value, list | tuple):
            return type(value)(added(path, each) for each in value)
        return value

    found = {key: added(f"{name}.{key}", value) for key, value in data.items()}
    return found | {former: found[present] for former, present in JSON_KEYS.get(name, {}).items() if present in found}


def read_keys(name: str, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON object ``name`` with present keys only, whichever version wrote it. Its parts are not changed."""
    keys = JSON_KEYS.get(name, {})
    renamed = {present: data[former] for former, present in keys.items() if former in data}
    return renamed | {key: value for key, value in data.items() if key not in keys}


def warn(former: str, present: str) -> None:
    """Warn about the line of the caller's caller."""
    import warnings

    warnings.warn(f"{former} is now {present}", DeprecationWarning, stacklevel=3)


def _below(owner: str, table: dict[str, str]) -> dict[str, str]:
    """The entries of a table that belong to one module or class, by the last part of their names."""
    return {path.rpartition(".")[2]: present for path, present in table.items() if path.rpartition(".")[0] == owner}


def _keep_attributes(kind: Any, names: dict[str, str]) -> None:
    for former, present in names.items():
        setattr(kind, former, property(_reader(former, present), doc=f"The former name of ``{present}``."))
    # Mocks and debuggers read everything that ``dir`` lists, and would get a warning for each former name.
    kind.__dir__ = lambda owner: [name for name in object.__dir__(owner) if name not in names]


def _reader(former: str, present: str) -> Callable[[object], Any]:
    def read(owner: object) -> Any:
        warn(former, present)
        return getattr(owner, present)

    return read


def _finder(asked: str, home: str) -> Callable[[str], Any]:
    """The ``__getattr__`` of the module ``asked``, whose members are in the module ``home`` today."""

    def find(name: str) -> Any:
        from pkgutil import resolve_name

        if f"{asked}.{name}" in PICKLED:
            return resolve_name(f"{home}:{name}")
        renamed = _below(home, MEMBERS) | _below(asked, MEMBERS)
        is_private = name.startswith("_") and name not in ("__all__", "__version__")
        if name not in renamed and (asked == home or is_private):
            raise AttributeError(f"module {asked!r} has no attribute {name!r}")
        path = renamed.get(name, f"{home}.{name}")
        try:
            value = resolve_name(path)
        except AttributeError:
            if asked in ADVICE:
                raise AttributeError(f"module {asked!r} has no attribute {name!r}. {ADVICE[asked]}") from None
            raise
        if name == "__all__":  # for ``from module import *``
            value = [*value, *renamed]
        warn(f"{asked}.{name}", path)
        return value

    return find
