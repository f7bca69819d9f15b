"""Write the generated pages, and build the site. A warning of Sphinx is an error."""

import os
import sys

os.environ["FLOCKTIME_PURE"] = "1"  # the classes of the pure-Python backend have the type annotations

from tools.manual import reference, site

if __name__ == "__main__":
    for name, text in reference.pages().items():
        (site.DOCS / name).write_text(text, encoding="utf-8")
    sys.exit(site.build(site.ROOT / ".check/site"))
