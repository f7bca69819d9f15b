"""Mutation tests of the event buffer: break a copy of its sources in one place at a time, and check that its models fail.

Usage: python tools/mutants/mutants.py [WORD ...]. With words, only the mutants whose name contains one of them run. With
``--check``, no mutant runs: the command only checks that their edits match the sources.

The copy is built once and contains all mutants. Each edit becomes an ``if`` on the environment variable ``MUTANT``.
"""

import json
import os
import shutil
import subprocess
import sys
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCES = Path("rust", "core", "src")
# The copy has its own build directory. Otherwise cargo could mistake an older source for the one that it has built.
COPY = ROOT / "target" / "mutants"
# Some mutants make a model run without end. After this time the model stops, and the mutant counts as survived.
LIMITS = {"LOOM_MAX_DURATION": "120", "LOOM_CHECKPOINT_INTERVAL": "1000"}
SWITCH = """
fn is_mutant(name: &str) -> bool {
    static ACTIVE: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| std::env::var("MUTANT").unwrap());
    *ACTIVE == name
}
"""


@dataclass(frozen=True)
class Edit:
    file: str
    marked: str
    replacement: str

    @property
    def text(self) -> str:
        return self.marked.replace("«", "").replace("»", "")

    def count(self) -> int:
        return (ROOT / SOURCES / self.file).read_text(encoding="utf-8").count(self.text)

    def span(self, source: str) -> tuple[int, int]:
        """The offsets in ``source`` at which the marked expression starts and ends."""
        offset = source.index(self.text)
        return offset + self.marked.index("«"), offset + self.marked.index("»") - 1


@dataclass(frozen=True)
class Mutant:
    name: str
    model: str
    says: str
    edits: list[Edit]

    def mismatches(self) -> list[str]:
        """The edits whose text does not occur exactly once."""
        wrong = [edit for edit in self.edits if edit.count() != 1]
        return [f"{self.name}: {edit.file} contains {edit.text!r} {edit.count()} times" for edit in wrong]


def read_mutants() -> list[Mutant]:
    table = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    return [Mutant(**{**entry, "edits": [Edit(*edit) for edit in entry["edits"]]}) for entry in table["mutant"]]


def copy_tree() -> None:
    """Copy the sources of the workspace with new dates. Cargo finds its settings in the parent directories."""
    for name in ("rust", "benches/rust"):
        shutil.rmtree(COPY / name, ignore_errors=True)
        shutil.copytree(ROOT / name, COPY / name, copy_function=shutil.copyfile)
    for name in ("Cargo.toml", "Cargo.lock", "README.md"):
        shutil.copyfile(ROOT / name, COPY / name)


def mutate(file: str, mutants: list[Mutant]) -> None:
    """Wrap each marked expression of a copied file in an ``if`` that selects its replacement."""
    path = COPY / SOURCES / file
    source = path.read_text(encoding="utf-8")
    edits = [(mutant.name, edit) for mutant in mutants for edit in mutant.edits if edit.file == file]
    pieces = list(source)
    # Expressions can be nested. Of two that start at the same offset, the shorter expression must be wrapped first.
    for name, edit in sorted(edits, key=lambda named: named[1].span(source)):
        start, end = edit.span(source)
        pieces[start] = f'(if crate::is_mutant("{name}") {{ {edit.replacement} }} else {{ {pieces[start]}'
        pieces[end - 1] += " })"
    path.write_text("".join(pieces), encoding="utf-8")


def build(mutants: list[Mutant]) -> str:
    """Build the models with these mutants, and return the path of the program."""
    copy_tree()
    for file in {edit.file for mutant in mutants for edit in mutant.edits}:
        mutate(file, mutants)
    with (COPY / SOURCES / "lib.rs").open("a", encoding="utf-8") as library:
        library.write(SWITCH)
    command = [
        *("cargo", "--config", "target.'cfg(all())'.rustflags=['--cfg=loom']"),
        *("test", "--locked", "--package", "flocktime-core", "--test", "buffer_loom", "--no-run"),
        *("--target-dir", "target", "--message-format", "json-render-diagnostics"),
    ]
    done = subprocess.run(command, cwd=COPY, check=False, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"the models do not compile:\n{done.stderr}")
    messages = [json.loads(line) for line in done.stdout.splitlines()]
    return next(message["executable"] for message in messages if message.get("executable"))


def run(program: str, model: str, mutant_name: str = "") -> tuple[int, str]:
    """Run one model. Returns the exit code and the output."""
    environment = os.environ | LIMITS | {"MUTANT": mutant_name, "RUST_BACKTRACE": "0"}
    # A failing model can abort the process, which would lose any output that the test harness has captured.
    command = [program, "--exact", model, "--nocapture"]
    done = subprocess.run(command, env=environment, check=False, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def is_caught(program: str, mutant: Mutant) -> bool:
    start = time.monotonic()
    code, output = run(program, mutant.model, mutant.name)
    if "running 1 test" not in output:
        sys.exit(f"{mutant.name}: there is no model {mutant.model}")
    caught = code != 0 and mutant.says in output
    verdict = "caught" if caught else "SURVIVED" if code == 0 else f"failed without the message {mutant.says!r}"
    print(f"{mutant.name}: {verdict}, {mutant.model}, {time.monotonic() - start:.1f} s", flush=True)
    if not caught:
        print(output)
    return caught


def main(words: list[str]) -> None:
    every = read_mutants()
    if mismatches := [line for mutant in every for line in mutant.mismatches()]:
        sys.exit("\n".join(["each edit in tools/mutants/mutants.toml must match exactly once:", *mismatches]))
    if words == ["--check"]:
        return
    mutants = [mutant for mutant in every if not words or any(word in mutant.name for word in words)]
    program = build(mutants)
    for model in sorted({mutant.model for mutant in mutants}):
        code, output = run(program, model)
        if code != 0:
            sys.exit(f"{model} fails without a mutant:\n{output}")
    caught = [is_caught(program, mutant) for mutant in mutants]
    print(f"{sum(caught)} of {len(caught)} mutants caught")
    if not all(caught) or not caught:
        sys.exit(1)


if __name__ == "__main__":
    main(sys.argv[1:])
