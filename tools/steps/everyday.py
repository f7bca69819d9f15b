"""The steps that contributors name while they work."""

import sys

import nox
from tools.steps.commands import HOME, OPTIMISED, UNPINNED, WITH_TOOLS, create, install_group, pytest, uv, uv_variables
from tools.steps.rest import WITHOUT_PREVIOUS, run_manual

#: Each of these folders of ``tests`` is also the name of a step. Folders that need more than the wheel have their own steps.
FOLDERS = [
    *("clock", "flock", "buffer", "order", "stream", "joins", "redis_streams", "kafka_fake", "tables", "compare"),
    *("cli", "integrations", "queues", "logs", "replay", "web", "package", "compatibility", "docs", "project"),
]


def _add_step(folder: str) -> None:
    def tests(session: nox.Session) -> None:
        pytest(session, OPTIMISED, f"tests/{folder}", *WITHOUT_PREVIOUS, workers=4)

    tests.__doc__ = f"The quick and slow tests in tests/{folder}."
    nox.session(tests, name=folder, requires=["optimised"], allow_parallel=False)


for name in FOLDERS:
    _add_step(name)


@nox.session
def dev(session: nox.Session) -> None:
    """After an edit: a debug build beside the sources, then pytest with your arguments."""
    venv = HOME / "dev"
    create(session, venv)
    install_group(session, venv, "check-all", "maturin")
    variables = WITH_TOOLS | {"VIRTUAL_ENV": str(venv)}
    session.run(venv / "bin/maturin", "develop", "--uv", env=uv_variables() | variables, silent=True)
    session.run(venv / "bin/python", "-P", "-m", "pytest", *session.posargs)


@nox.session
def manual(session: nox.Session) -> None:
    """Writes the generated pages of docs/, and builds the site. This needs only Python."""
    run_manual(session)


@nox.session
def pin(session: nox.Session) -> None:
    """Writes the versions of new packages to tools/pins/. With --upgrade, it upgrades all packages."""
    project = ["pyproject.toml", "--extra=flights", "--extra=kafka", "--extra=testing"]
    sources = {
        "build": ["--python-version=3.13", "tools/pins/build.in"],
        "check": ["--python-version=3.14", "tools/pins/check.in", *project, "--extra=demo", "--group=check-all"],
        "flink": ["--python-version=3.13", *project, "--extra=flink", "--group=check-flink"],
    }
    options = ["--python", sys.executable, "--universal", "--no-annotate", "--custom-compile-command=./check pin"]
    for file, arguments in sources.items():
        output = f"--output-file=tools/pins/{file}.txt"
        uv(session, "pip", "compile", *options, output, *arguments, *session.posargs, **UNPINNED)
