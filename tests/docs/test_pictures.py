"""No picture of the manual is a white box in a dark theme."""

# pytest: slow

from __future__ import annotations

from pathlib import Path

import pytest
from tools.pictures.__main__ import IMAGES
from tools.pictures.dark import with_dark_form


@pytest.mark.parametrize("path", sorted(IMAGES.glob("[!.]*")), ids=lambda path: path.name)
def test_every_picture_has_a_dark_form(path: Path) -> None:
    """Each picture is an SVG that follows the theme, and a generated dark form covers all of its current colours."""
    remedy = f"run: python -m tools.pictures.dark docs/images/{path.name}"
    assert path.suffix == ".svg", remedy
    picture = path.read_text(encoding="utf-8")
    assert "@media (prefers-color-scheme: dark)" in picture, remedy
    if '<style id="dark">' in picture:
        assert with_dark_form(picture) == picture, remedy


def test_a_colour_without_a_counterpart_is_rejected() -> None:
    """A new colour cannot stay light unnoticed."""
    with pytest.raises(ValueError, match="#fefefe has no dark counterpart"):
        with_dark_form('<svg><rect fill="#fefefe"/></svg>')
