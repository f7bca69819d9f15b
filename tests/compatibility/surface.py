"""Reads the public surface of the installed flocktime: every name and default that a program can rely on.

Names come from the public modules, the argument parsers and the output of the commands. ``comparison.py`` describes the
format. The packages that the integrations import must be installed.
"""

from __future__ import annotations

import re

import flocktime
from tests.compatibility import commands, modules, outputs
from tests.compatibility.comparison import Surface, missing

__all__ = ["COMPILED_GROUPS", "missing", "read_defaults", "read_surface", "without_repetitions"]

#: The only groups that may be absent, and only on the pure-Python backend: they need a flock, a host page or the simulator.
COMPILED_GROUPS = {
    "exit codes, compiled", "headers of a flock", "GET", "GET /status", "GET /metrics", "status --json", "node --json",
    "inspect --json PAGE", "sim --json",
}  # fmt: skip


def read_surface(known: Surface) -> Surface:
    """The names and signatures of the installed flocktime.

    Args:
        known: stored names. They are found even if nothing lists them today, such as former names.
    """
    found: Surface = {}
    for name in _module_names(known):
        if module := modules.imported(name):
            found[name] = dict(modules.names_of_module(module, known.get(name, {})))
    for name, parser in commands.parsers().items():
        found[f"$ {name}"] = dict(commands.names_of_parser(parser))
    found["exit codes"] = commands.exit_codes(commands.CALLS)
    found["environment"] = dict.fromkeys(outputs.environment())
    found["flocktime.js: exports"] = dict.fromkeys(outputs.exports())
    found |= outputs.outputs()
    if flocktime.BACKEND == "compiled":
        found["exit codes, compiled"] = commands.exit_codes(commands.CALLS_OF_CORE)
        found |= outputs.outputs_of_core()
    return found


def read_defaults(known: Surface) -> Surface:
    """The defaults of parameters and of command options. ``known`` contains stored defaults, as for ``read_surface``."""
    found: Surface = {}
    for name in _module_names(known):
        if module := modules.imported(name):
            found[name] = dict(modules.defaults_of_module(module, known.get(name, {})))
    for name, parser in commands.parsers().items():
        found[f"$ {name}"] = dict(commands.defaults_of_parser(parser))
    return found


def _module_names(known: Surface) -> list[str]:
    """The public modules, and the modules of stored lists."""
    stored = [group for group in known if re.fullmatch(r"flocktime[\w.]*", group)]
    return sorted({*modules.public_modules(), *stored})


def without_repetitions(surface: Surface) -> Surface:
    """Leave out the members of classes that a package above the module has as well."""
    found: Surface = {}
    for group, names in surface.items():
        above = [surface[other] for other in surface if group.startswith(f"{other}.")]
        repeated = {name for name in names if re.search(r"[. ]", name) and any(name in other for other in above)}
        found[group] = {name: value for name, value in sorted(names.items()) if name not in repeated}
    return found
