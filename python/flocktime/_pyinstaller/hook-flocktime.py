"""The data files of flocktime, and the modules to which its former names lead. PyInstaller reads the two lists."""

# ruff: noqa: N999
# PyInstaller prescribes the name of this file.

from pathlib import Path

import flocktime
from flocktime._common.former_names import MEMBERS, MODULES

_ROOT = Path(flocktime.__file__).parent.parent
_FILES = [path.relative_to(_ROOT) for path in (_ROOT / "flocktime").rglob("*")]
_MODULES = {".".join(path.with_suffix("").parts).removesuffix(".__init__") for path in _FILES if path.suffix == ".py"}
_PRESENT_HOMES = {*MODULES.values(), *(member.rpartition(".")[0] for member in MEMBERS.values())}

datas = [(str(_ROOT / path), str(path.parent)) for path in _FILES if path.suffix in (".css", ".html", ".js", ".json")]
hiddenimports = sorted(_PRESENT_HOMES & _MODULES)  # The home of a member may also be a class.
