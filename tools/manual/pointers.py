"""Turns a page's pointers to docstrings, such as ``help(Clock.interval)``, into links to those docstrings on the site."""

import re
from collections.abc import Set
from pathlib import Path

from tools.manual.links import MARKUP, VERBATIM

#: ``help(name)`` explains the function ``help`` itself, and points to no docstring.
POINTER = re.compile(r'help\((?!name\))"?(?P<name>[\w.]+)"?\)')


def linked(page: Path, markdown: str, described: Set[str]) -> str:
    """Return a page whose pointers are links. ``described`` contains the full names of all that the site describes."""

    def replace(found: re.Match[str]) -> str:
        pointer = POINTER.fullmatch(found["code"] or "")
        if not pointer:
            return found[0]
        names = _full_names(page, pointer["name"], described)
        if len(names) == 1:
            return f"{{py:obj}}`{pointer[0]} <{names[0]}>`"
        choices = " or ".join(f"{{py:obj}}`{name}`" for name in names)
        return f"{found[0]} ({choices})"

    parts = VERBATIM.split(markdown)
    parts[::2] = [MARKUP.sub(replace, prose) for prose in parts[::2]]
    return "".join(parts)


def _full_names(page: Path, written: str, described: Set[str]) -> list[str]:
    """What a name can mean. The page's name narrows the choice: ``results`` in ``kafka.md`` belongs to ``stream.kafka``."""
    name = re.sub(r"^fs\.", "flocktime.stream.", written)  # The manual imports that module as fs.
    matches = sorted(each for each in described if f".{each}".endswith(f".{name}"))
    if not matches:
        raise LookupError(f"{page} points to help({written}), which the site does not describe. Use a public name")
    return [each for each in matches if each.endswith(f".{page.stem}.{name}")] or matches
