"""Write the generated pages and the tables of the benchmarks, and build the site. A warning of Sphinx is an error."""

import argparse
import os
import sys

os.environ["FLOCKTIME_PURE"] = "1"  # the classes of the pure-Python backend have the type annotations

from tools.manual import figures, reference

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tools.manual", description=__doc__)
    parser.add_argument("--pages", action="store_true", help="only write the generated pages, which needs no Sphinx")
    parser.add_argument("--site", action="store_true", help="only build the site, from the pages as they are")
    options = parser.parse_args()
    if not options.site:
        for name, text in reference.pages().items():
            (reference.DOCS / name).write_text(text, encoding="utf-8")
        for page in figures.PAGES:
            figures.write(page)
    if not options.pages:
        from tools.manual import site

        sys.exit(site.build(site.ROOT / ".check/site"))
