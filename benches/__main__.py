"""List the benchmarks, or run one.

A benchmark is a module with a function ``main(arguments)`` that returns the exit code. It lies in a folder here, or is the
``__main__`` of a package there. The first line of its docstring says what it measures, and the last one how long it takes and
what it needs: ``Takes 3 min. Needs PostgreSQL.``
"""

from __future__ import annotations

import argparse
import ast
import re
import sys
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from benches.publish.plan import published

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["Benchmark", "find", "main"]

HERE = Path(__file__).parent
LAST_LINE = re.compile(r"Takes ([^.]+)\.(?: Needs (.+)\.)?")


class Benchmark(NamedTuple):
    """A benchmark, as its docstring describes it."""

    module: str
    measures: str
    takes: str
    needs: str


def find() -> dict[str, Benchmark]:
    """Return all benchmarks by name, without importing them. The name is that of the module, without ``benches.python``.

    Raises:
        ValueError: The docstring of a benchmark does not say how long it takes.
    """
    found = {}
    for path in sorted([*HERE.glob("*/*.py"), *HERE.glob("*/*/__main__.py")]):
        tree = ast.parse(path.read_text(encoding="utf-8"))
        if not any(isinstance(each, ast.FunctionDef) and each.name == "main" and each.args.args for each in tree.body):
            continue
        about = (ast.get_docstring(tree) or "").splitlines() or [""]
        last = LAST_LINE.fullmatch(about[-1])
        if last is None:
            raise ValueError(f"the docstring of {path} must end with a line such as 'Takes 3 min. Needs PostgreSQL.'")
        name = ".".join(path.relative_to(HERE).with_suffix("").parts).removesuffix(".__main__")
        module = f"benches.{name}" + ".__main__" * (path.name == "__main__.py")
        found[name.removeprefix("python.")] = Benchmark(
            module, about[0].replace("``", "").rstrip("."), last[1], last[2] or ""
        )
    return found


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark that the arguments name, with the other arguments. Returns its exit code."""
    benchmarks = find()
    parser = argparse.ArgumentParser(
        prog="python -m benches",
        usage="%(prog)s [NAME [--check] [OPTION ...]]",
        description="List the benchmarks, or run one. With --check, the exit code is 1 if it misses a limit.",
        epilog="The options of a benchmark: %(prog)s NAME --help",
    )
    parser.add_argument("name", metavar="NAME", nargs="?", choices=benchmarks, help="a benchmark of the list")
    parser.add_argument("options", metavar="OPTION", nargs=argparse.REMAINDER, help="of the benchmark")
    given = parser.parse_args(arguments)
    if given.name is None:
        _print(benchmarks)
        return 0
    benchmark = benchmarks[given.name]
    try:
        code: int = import_module(benchmark.module).main(given.options)
    except ModuleNotFoundError as missing:
        needs = ", ".join(filter(None, ["flocktime", benchmark.needs]))
        print(f"{given.name} cannot run: {missing}. It needs {needs}.", file=sys.stderr)
        return 2
    return code


def _print(benchmarks: dict[str, Benchmark]) -> None:
    """Print what each benchmark measures, how long it takes, and what it needs."""
    wide = max(map(len, benchmarks))
    groups = {
        "Published in the manual": ["publish", *sorted(published())],
        "Regression checks": sorted(benchmarks.keys() - published() - {"publish"}),
    }
    for title, names in groups.items():
        print(f"{title}:\n")
        for name in names:
            each = benchmarks[name]
            print(f"{name:{wide}}  {each.takes:>6}  {each.measures}")
            if each.needs:
                print(f"{'':{wide}}  {'':6}  needs {each.needs}")
        print()
    print("Run one: python -m benches NAME --check. The exit code is 1 if it misses a limit.")


if __name__ == "__main__":
    sys.exit(main())
