"""Compares two surfaces: what does a program for the old version miss in the new version?

A surface has groups, such as a module or the JSON of a command, and a group has names. A name stands for:

- ``(a, *, b=...)``: something that is called with these parameters;
- ``a|b|c``: something with these values;
- another text: what it must remain;
- ``null``: only that it is there.

Defaults and the results of programs are stored in groups too. They must remain exactly the same.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from inspect import Parameter

from tests.compatibility.accepted import Accepted

Names = dict[str, str | None]
Surface = dict[str, Names]


def missing(old: Surface, new: Surface) -> list[str]:
    """Return a line for each group or name of the old surface that is gone or has changed in the new surface."""
    found = []
    for group, names in old.items():
        if group not in new:
            found.append(f"{group}: is gone as a whole")
            continue
        for name, was in names.items():
            if name not in new[group]:
                found.append(f"{group}: {name}: was {was or 'there'}, is gone")
            elif problem := _problem(was, new[group][name]):
                found.append(f"{group}: {name}: {problem}")
    return found


def changed(release: str, releases: dict[str, Surface], new: Surface, accepted: list[Accepted]) -> list[str]:
    """Return a line for each value of a release that differs today, and for each accepted difference that is obsolete.

    Args:
        release: the release that is compared.
        releases: the stored values of all releases. An accepted value must be among them, unless its entry gives it.
        new: the present values.
        accepted: the accepted differences of all releases.
    """
    entries = {(each.group, name): each for each in accepted if release in each.releases.split() for name in each.names}
    found = []
    for group, names in releases[release].items():
        for name, was in names.items():
            now = new.get(group, {}).get(name, "gone")
            entry = entries.pop((group, name), None)
            if entry is None:
                if now != was:
                    found.append(f"{group}: {name}: was {was}, is {now}")
            elif now == was:
                found.append(f"{group}: {name}: is {now} again: remove it from accepted.py")
            elif now not in _accepted_values(entry, name, releases):
                found.append(f"{group}: {name}: was {was}, is {now}, which is not the accepted value")
    return found + [f"{group}: {name}: is not recorded: remove it from accepted.py" for group, name in entries]


def _accepted_values(entry: Accepted, name: str, releases: dict[str, Surface]) -> list[str | None]:
    if entry.now is not None:
        return [entry.now]
    return [stored.get(entry.group, {}).get(name) for stored in releases.values()]


def _problem(was: str | None, now: str | None) -> str | None:
    """Why a name does not stand for the same any more."""
    if was is None or was == now:
        return None
    reasons = []
    if was.startswith("("):
        reasons = list(_refused_calls(_parameters(was), _parameters(now))) if now else ["it cannot be called"]
    elif "|" in was:
        reasons = [f"{value} is gone" for value in was.split("|") if value not in (now or "").split("|")]
    elif now is not None:  # else JSON has no value here now, and the type is unknown
        reasons = ["it is another one"]
    return f"was {was}, is {now}: {', '.join(reasons)}" if reasons else None


def _parameters(text: str) -> list[Parameter]:
    return list(inspect.signature(eval(f"lambda {text[1:-1]}: 0")).parameters.values())


def _refused_calls(old: list[Parameter], new: list[Parameter]) -> Iterator[str]:
    """Why calls that fit the old parameters do not fit the new ones."""
    by_name = {each.name: each for each in new if each.kind in _TAKES_NAME}
    positional = [each for each in new if each.kind in _TAKES_POSITION]
    rest = {each.kind for each in new} & {Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD}
    known = set()
    for i, was in enumerate(old):
        needs = {Parameter.VAR_POSITIONAL} if was.kind in _TAKES_POSITION else set()
        needs |= {Parameter.VAR_KEYWORD} if was.kind in _TAKES_NAME else set()
        now = by_name.get(was.name) if was.kind in _TAKES_NAME else positional[i] if i < len(positional) else None
        if now is None or was.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
            if not (needs or {was.kind}) <= rest:
                yield f"{was.name} is gone"
            continue
        known.add(now.name)
        if was.kind in _TAKES_POSITION and now not in positional[i : i + 1]:
            yield f"{was.name} has another position"
        if was.default is not Parameter.empty and now.default is Parameter.empty:
            yield f"{was.name} is required"
    for now in new:
        if now.name not in known and now.kind not in rest and now.default is Parameter.empty:
            yield f"{now.name} is new and required"


_TAKES_NAME = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
_TAKES_POSITION = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
