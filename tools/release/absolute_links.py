"""Prepare ``README.md`` for a package index, in place: make its links absolute, and replace how to install flocktime.

    python tools/release/absolute_links.py https://HOST/OWNER/REPOSITORY TAG

The release workflow runs this before each build, and knows the address.
"""

import re
import sys
from pathlib import Path

README = Path(__file__).resolve().parents[2] / "README.md"


def absolute(text: str, repository: str, tag: str) -> str:
    """Return a text in which links and pictures of the repository have its address."""

    def target(link: re.Match[str]) -> str:
        return f"{link[1]}({repository}/{'raw' if link[1][0] == '!' else 'blob'}/{tag}/{link[2]})"

    return re.sub(r"(!?\[[^\]]*\])\((?![a-z]+:|#)([^)]+)\)", target, text)


def for_the_index(text: str) -> str:
    """Return the README with instructions to install a wheel, instead of those to build from source."""
    install = "## Install\n\n```sh\npip install 'flocktime[cli]'     # for Python 3.13 or newer\n```\n\n"
    return re.sub(r"## Install\n.*?(?=^## )", install, text, count=1, flags=re.DOTALL | re.MULTILINE)


if __name__ == "__main__":
    text = for_the_index(README.read_text(encoding="utf-8"))
    README.write_text(absolute(text, *sys.argv[1:]), encoding="utf-8")
