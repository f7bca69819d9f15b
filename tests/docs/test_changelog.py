"""The changelog leads to the upgrade steps of each version."""

import re

from tests.repository import ROOT


def sections(page: str) -> dict[str, str]:
    """The text below each version's heading, in the order of the page."""
    parts = re.split(r"^## (.+)\n", (ROOT / page).read_text(encoding="utf-8"), flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def test_each_version_links_to_its_upgrade_steps() -> None:
    """Both pages have the same order. A version without steps needs no link."""
    linked = [
        version
        for version, text in sections("CHANGELOG.md").items()
        if f"(docs/operations/upgrading.md#{version.lower().replace('.', '')})" in text
    ]
    assert linked == list(sections("docs/operations/upgrading.md"))
