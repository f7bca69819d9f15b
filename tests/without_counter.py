"""Imitates a machine without the CPU's counter, such as ARM, or a virtual machine with ``kvm-clock``.

``python -m tests.without_counter FOLDER`` makes the same copy as ``without_counter``.
"""

import platform
import shutil
import sys
from pathlib import Path

import flocktime


def without_counter(folder: Path) -> Path:
    """Copy the installed package into a folder, and return the folder for ``PYTHONPATH``.

    The copy has the same machine code, but misspells the file in which the kernel names its clock source.
    """
    package = Path(folder, "flocktime")
    shutil.copytree(Path(flocktime.__file__).parent, package)
    for module in package.glob("_core*.so"):
        code = module.read_bytes()
        assert b"clocksource0/" in code or (sys.platform, platform.machine()) != ("linux", "x86_64"), (
            "the module no longer names that file"
        )
        module.write_bytes(code.replace(b"clocksource0/", b"clocksource_/"))
    return Path(folder)


if __name__ == "__main__":
    without_counter(Path(sys.argv[1]))
