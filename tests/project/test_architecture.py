"""The layers of the package: which module may import which."""

from __future__ import annotations

import ast
import re
import sys
from functools import cache
from pathlib import Path

import flocktime
from tests.public_modules import NAMED_BY_PICKLES, public_modules
from tests.repository import ROOT

PACKAGE = Path(flocktime.__file__).parent
TESTS = ROOT / "tests"
FILES = sorted(PACKAGE.rglob("*.py"))
MODULES = {
    ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__"): path for path in FILES
}

#: The layers from above, as in ARCHITECTURE.md. A module belongs to the longest name that its own begins with.
LAYERS = [
    ["flocktime.cli", "flocktime.__main__", "flocktime._pyinstaller"],
    ["flocktime.integrations"],
    ["flocktime"],  # the table of contents
    [
        *("flocktime.flock", "flocktime.events", "flocktime.order"),
        *("flocktime._logs", "flocktime.replay", "flocktime.simulation", "flocktime.stream", "flocktime.web"),
    ],
    ["flocktime._parsing", "flocktime._process_clock"],
    ["flocktime._backend"],
    ["flocktime._core", "flocktime._pure"],
    ["flocktime._common"],
    ["flocktime._process"],
]
#: The parts of ``flocktime.stream`` from above, as in ARCHITECTURE.md.
STREAM = [
    *("kafka", "redis", "_table", "_stopping"),
    *("flink", "_holistic", "query", "_run", "_sql", "_saving", "_engine", "_warnings", "_scan", "_open_windows"),
    *("_definition", "folds", "windows", "triggers", "times", "_columns", "outcomes"),
]
#: It may import all layers but the first, and no layer imports it.
TESTING = "flocktime.testing"
#: Packages of extras that a module, or each module of a folder, may import.
EXTRAS = {
    "flocktime.integrations.asgi._starlette": {"starlette"},
    "flocktime.integrations._shared.alembic_imports": {"alembic", "sqlalchemy"},
    "flocktime.integrations._shared.sqlalchemy_merge": {"sqlalchemy"},
    "flocktime.integrations._shared.grpc_calls": {"grpc"},
    "flocktime.integrations.django._middleware": {"asgiref", "django"},
    "flocktime.integrations.django._packages": {"django", "django_filters", "rest_framework"},
    "flocktime.integrations.replication._django": {"django"},
    "flocktime.integrations.replication._sqlalchemy": {"sqlalchemy"},
    "flocktime.integrations.prometheus": {"prometheus_client"},
    "flocktime.stream._table.postgresql": {"psycopg"},
    "flocktime.stream.kafka._client.member": {"confluent_kafka"},
    "flocktime.stream.kafka._client.sample": {"confluent_kafka"},
    "flocktime.stream.kafka._client.topic": {"confluent_kafka"},
    "flocktime.stream.redis._client": {"redis"},
    "flocktime.stream.redis._writing.dropped": {"redis"},
    "flocktime.testing.plugin": {"pytest"},
    "flocktime.testing.strategies": {"hypothesis"},
}


def _tree(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"))


def _is_for_types(node: ast.AST) -> bool:
    return isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"


@cache
def _imports(name: str) -> set[str]:
    """All modules that a module imports at run time, at its top or later."""
    found: set[str] = set()

    def visit(node: ast.AST) -> None:
        if _is_for_types(node):
            for child in node.orelse:  # type: ignore[attr-defined]
                visit(child)
            return
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{name} imports relatively: names say more"
            module = node.module or ""
            found.add(module)
            for alias in node.names:
                if (PACKAGE.parent / module.replace(".", "/") / f"{alias.name}.py").exists():
                    found.add(f"{module}.{alias.name}")
        for child in ast.iter_child_nodes(node):
            visit(child)

    visit(_tree(MODULES[name]))
    return found


def _layer(module: str) -> int | None:
    """The number of a module's layer from above; ``None`` if it has none."""
    best: tuple[int, int] | None = None
    for number, names in enumerate(LAYERS):
        for name in names:
            fits = module == name or (name != "flocktime" and module.startswith(f"{name}."))
            if fits and (best is None or len(name) > best[0]):
                best = (len(name), number)
    return None if best is None else best[1]


def test_every_module_has_a_layer() -> None:
    """A new module is assigned to a layer."""
    missing = [name for name in MODULES if _layer(name) is None and not name.startswith(TESTING)]
    assert missing == []


def test_a_module_without_an_underscore_is_public() -> None:
    """It is documented as public, unless stored pickles or installed console scripts contain its name."""
    looks_public = {name for name in MODULES if "._" not in name and name.split(".")[:2] != ["flocktime", "cli"]}
    assert looks_public == {*public_modules(), *NAMED_BY_PICKLES}


def test_layers_import_from_lower_layers_only() -> None:
    """A module imports from its own layer and from lower ones, also inside functions."""
    for name in MODULES:
        own = _layer(name) if not name.startswith(TESTING) else _layer("flocktime.simulation")
        assert own is not None
        for imported in _imports(name):
            if not imported.startswith("flocktime") or imported.startswith(TESTING):
                continue
            if (name, imported) == ("flocktime", "flocktime.integrations"):
                continue  # ``flocktime.instrument``, which is imported on first use
            layer = _layer(imported)
            assert layer is not None, f"{name} imports {imported}"
            assert layer >= own or imported == "flocktime", f"{name} imports {imported}, a layer above its own"
            if imported == "flocktime":
                assert own <= _layer("flocktime") or name.startswith(TESTING), f"{name} imports the package from below"  # type: ignore[operator]


def test_the_parts_of_stream_import_downwards() -> None:
    """A part of ``flocktime.stream`` imports only from itself and the parts below it, even for annotations."""
    for name, path in MODULES.items():
        if name.startswith("flocktime.stream."):
            allowed = STREAM[STREAM.index(name.split(".")[2]) :]
            for node in ast.walk(_tree(path)):
                if isinstance(node, ast.Import | ast.ImportFrom):
                    prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                    for imported in (prefix + alias.name for alias in node.names):
                        if imported.startswith("flocktime.stream."):
                            assert imported.split(".")[2] in allowed, f"{name} imports {imported}"


def test_merging_logs_does_not_load_the_trace_analyser() -> None:
    """``_logs`` imports nothing from ``replay``, which would slow down each start of ``flocktime merge``."""
    for name in MODULES:
        if name.startswith("flocktime._logs"):
            assert not any(each.startswith("flocktime.replay") for each in _imports(name)), name


def test_one_file_knows_both_backends() -> None:
    """Only ``_backend`` imports the compiled core or the pure-Python backend."""
    for name in MODULES:
        knows = {each for each in _imports(name) if each.startswith(("flocktime._core", "flocktime._pure"))}
        if not name.startswith("flocktime._pure") and name != "flocktime._backend":
            assert not knows, f"{name} imports {sorted(knows)}"
    assert {"flocktime._core", "flocktime._pure"} <= _imports("flocktime._backend")


def test_nothing_imports_testing() -> None:
    """Only tests import ``flocktime.testing``."""
    for name in MODULES:
        if not name.startswith(TESTING):
            assert not any(each.startswith(TESTING) for each in _imports(name)), name


def test_the_library_needs_python_alone() -> None:
    """Apart from the commands, modules import the standard library only. An integration may import the library of its name."""
    for name in MODULES:
        if name.startswith("flocktime.cli"):
            continue
        roots = {each.partition(".")[0] for each in _imports(name)}
        folder, _, last_name = name.rpartition(".")
        own = {last_name} if name.startswith("flocktime.integrations.") else set()
        foreign = roots - sys.stdlib_module_names - {"flocktime"} - EXTRAS.get(name, EXTRAS.get(folder, own))
        assert foreign == set(), f"{name} imports {sorted(foreign)}"


def test_tests_do_not_need_the_benchmarks() -> None:
    """No file in ``tests`` imports ``benches``, or names one of its modules for a subprocess. Benchmarks may import tests."""
    uses_benches = re.compile(r"\b(from|import) benches\b|\bbenches\.\w")
    users = [path for path in TESTS.rglob("*.py") if uses_benches.search(path.read_text(encoding="utf-8"))]
    assert users == []


def test_files_have_a_docstring() -> None:
    """Each file begins with a docstring, except an empty ``__init__``."""
    files = [path for path in (*FILES, *TESTS.rglob("*.py")) if path.read_text(encoding="utf-8").strip()]
    silent = [path for path in files if not ast.get_docstring(_tree(path))]
    assert silent == []


def test_shared_code_is_in_helpers() -> None:
    """Nothing imports a test module."""
    for path in TESTS.rglob("*.py"):
        found = re.search(r"^ *from tests\S*(\.| import )test_", path.read_text("utf-8"), re.MULTILINE)
        assert not found, f"{path}: move the shared code to a module whose name does not begin with test_"


def test_tests_state_their_property() -> None:
    """Each test has a docstring, and none of them sleeps."""
    for path in TESTS.rglob("test_*.py"):
        for node in ast.walk(_tree(path)):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
                assert ast.get_docstring(node), f"{path}: {node.name} states no property"
            if isinstance(node, ast.Call) and ast.unparse(node.func) in (
                "time.sleep",
                "sleep",
                "asyncio.sleep",
                "anyio.sleep",
            ):
                assert [ast.unparse(each) for each in node.args] == ["0"], f"{path} sleeps in line {node.lineno}"
