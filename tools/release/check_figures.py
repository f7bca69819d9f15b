"""Exit with 1 unless the published benchmarks are of this tree's version: ``python -m tools.release.check_figures``."""

import sys
import tomllib

from tools.manual.figures import PAGES
from tools.manual.figures.runs import ROOT, Run


def main() -> None:
    version = tomllib.loads((ROOT / "Cargo.toml").read_text(encoding="utf-8"))["workspace"]["package"]["version"]
    for page in PAGES:
        measured = Run.load(page).shared("flocktime")
        if measured != version:
            sys.exit(f"the page {page!r} has the figures of {measured}, not {version}. Run: python -m benches publish")
    print(f"the published figures are of {version}")


if __name__ == "__main__":
    main()
