"""Print the newest CPython on this machine that flocktime supports, and below it the newest free-threaded one, if there is one.

With an argument such as ``3.15t``, print that interpreter instead, or exit with 1.
``find`` returns one interpreter of each version.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PYENV = Path.home() / ".pyenv/versions"

#: Prints ``t`` for a free-threaded interpreter, and its real path.
PATH = "import sys; print(sys.abiflags, sys.executable, sep=':')"


def find(kind: str = "") -> list[Path]:
    """Find an interpreter of each version that the classifiers in ``pyproject.toml`` name, on ``PATH`` or from pyenv.

    Args:
        kind: ``t`` for free-threaded ones. For others, the running one is returned if there is none.
    """
    versions = re.findall(r"Python :: (3\.\d+)", (ROOT / "pyproject.toml").read_text())
    found = [path for version in versions if (path := _find(version, kind))]
    return found or [Path(sys.executable)] * (not kind)


def _find(version: str, kind: str) -> Path | None:
    name = f"python{version}{kind}"
    for candidate in (shutil.which(name), *PYENV.glob(f"{version}.*/bin/{name}")):
        if candidate:  # a command of pyenv exists for versions that are not active, and fails
            run = subprocess.run([candidate, "-c", PATH], capture_output=True, text=True, check=False)
            found, _, path = run.stdout.strip().partition(":")
            if run.returncode == 0 and found == kind:
                return Path(path)
    return None


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(*find()[-1:], *find("t")[-1:], sep="\n")
    elif interpreter := _find(sys.argv[1].removesuffix("t"), "t" if sys.argv[1].endswith("t") else ""):
        print(interpreter)
    else:
        sys.exit(1)
