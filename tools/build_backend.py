"""The build backend: maturin, with the best compression. maturin has no setting for that in ``pyproject.toml``.

It makes a wheel about 30 kB smaller.
"""

import os

from maturin import *  # noqa: F403  # the hooks of PEP 517

os.environ["MATURIN_PEP517_ARGS"] = f"--compression-level 9 {os.environ.get('MATURIN_PEP517_ARGS', '')}"
os.environ["MATURIN_NO_MISSING_BUILD_BACKEND_WARNING"] = "1"
