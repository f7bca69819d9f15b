"""Make the links of ``README.md`` absolute, in place, because a package index shows it without the other files.

    python tools/absolute_links.py https://HOST/OWNER/REPOSITORY TAG

The release workflow runs this before each build, and knows the address.
"""

import re
import sys
from pathlib import Path

README = Path(__file__).resolve().parent.parent / "README.md"


def absolute(text: str, repository: str, tag: str) -> str:
    """Return a text in which links and pictures of the repository have its address."""

    def target(link: re.Match[str]) -> str:
        return f"{link[1]}({repository}/{'raw' if link[1][0] == '!' else 'blob'}/{tag}/{link[2]})"

    return re.sub(r"(!?\[[^\]]*\])\((?![a-z]+:|#)([^)]+)\)", target, text)


if __name__ == "__main__":
    README.write_text(absolute(README.read_text(encoding="utf-8"), *sys.argv[1:]), encoding="utf-8")
