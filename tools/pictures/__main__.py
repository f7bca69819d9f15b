"""Draw the pictures of the guides. The README's picture has its own command, because each run of the demo differs.

python -m tools.pictures
"""

from pathlib import Path

from tools.pictures import feeds, flock, windows

IMAGES = Path(__file__).resolve().parents[2] / "docs/images"
PICTURES = {"feeds.svg": feeds.draw, "flock.svg": flock.draw, "windows.svg": windows.draw}

if __name__ == "__main__":
    for name, draw in PICTURES.items():
        (IMAGES / name).write_text(draw(), encoding="utf-8")
