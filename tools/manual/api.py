"""The Python API: an index in Markdown, and a page for each public module, which Sphinx fills with its docstrings."""

import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from tests.compatibility.modules import imported, public_modules

import flocktime

#: What a reader looks for first. All other names and members follow in the order of the alphabet.
FIRST = (
    "Clock",
    "Timestamp",
    "Flock",
    "EventBuffer",
    "Stream",
    "now",
    "update",
    "now_after",
    "open",
    "ready",
    "status",
)


class Entry(NamedTuple):
    """An exported name. ``home`` is the module on whose page it is described, which differs if two modules export it."""

    module: str
    name: str
    value: Any
    home: str

    @property
    def is_data(self) -> bool:
        """Whether it is a constant or a type alias, which has a comment instead of a docstring."""
        return not (inspect.isclass(self.value) or inspect.isroutine(inspect.unwrap(self.value)))

    @property
    def description(self) -> str:
        """The first paragraph of its docstring, or its comment."""
        text = self._comment() if self.is_data else inspect.getdoc(self.value) or ""
        return " ".join(text.partition("\n\n")[0].split())

    def _comment(self) -> str:
        """The comment ``#:`` before its definition, in its own package if possible."""
        folder = Path(flocktime.__file__).parent
        own = folder.joinpath(*self.module.split(".")[1:])
        for path in (*own.parent.glob(f"{own.name}.py"), *sorted(own.rglob("*.py")), *sorted(folder.rglob("*.py"))):
            if found := re.search(rf"((?:^#:.*\n)+){self.name}\b", path.read_text(encoding="utf-8"), re.MULTILINE):
                return found[1].replace("#:", "")
        return ""


def entries() -> dict[str, list[Entry]]:
    """The exported names of each public module."""
    homes: dict[tuple[str, int], str] = {}
    found = {}
    for name in public_modules():
        module = imported(name)
        values = {each: getattr(module, each) for each in sorted(module.__all__, key=_order)}
        found[name] = [
            Entry(name, each, value, homes.setdefault((each, id(value)), name)) for each, value in values.items()
        ]
    return found


def _order(name: str) -> tuple[int, str]:
    return FIRST.index(name) if name in FIRST else len(FIRST), name.lower()


def summary(module: str) -> str:
    """The first paragraph of a module's docstring."""
    return " ".join(inspect.getdoc(imported(module)).partition("\n\n")[0].split())


def module_page(module: str, names: list[Entry]) -> str:
    """The reStructuredText of a module."""
    lines = [module, "=" * len(module), "", f".. automodule:: {module}", ""]
    for entry in names:
        lines += [*_directive(entry), ""]
    return "\n".join(lines)


def _directive(entry: Entry) -> Iterator[str]:
    if entry.home != entry.module:
        yield f"This module also exports :py:obj:`{entry.home}.{entry.name}`."
    elif entry.is_data:
        yield f".. py:data:: {entry.name}\n\n   {entry.description}"
    elif inspect.isclass(entry.value):
        yield f".. autoclass:: {entry.name}"
        if issubclass(entry.value, BaseException):
            yield "   :show-inheritance:"
        if members := _members(entry.value):
            yield f"   :members: {', '.join(members)}\n   :member-order: bysource"
    else:
        yield f".. autofunction:: {entry.name}"


def _members(kind: type) -> list[str]:
    """The public methods and properties that flocktime has given a class, without former names."""
    own = {name for base in kind.__mro__ if base.__module__.startswith("flocktime") for name in vars(base)}
    members = {name: inspect.getattr_static(kind, name) for name in own if not name.startswith("_")}
    return sorted((name for name, member in members.items() if _is_described(member)), key=_order)


def _is_described(member: Any) -> bool:
    is_member = inspect.isfunction(member) or isinstance(member, property | classmethod | staticmethod)
    return is_member and bool(member.__doc__) and not member.__doc__.startswith("The former name")
