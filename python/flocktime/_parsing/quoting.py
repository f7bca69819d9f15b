"""Text from a file, as an error message shows it."""

from typing import Final

#: Text that an error message quotes from a log is cut to this many characters.
MAX_QUOTED: Final = 60


def quoted(text: str) -> str:
    """Text of a log for an error message: printable, on one line, and short."""
    cut = text if len(text) <= MAX_QUOTED else text[: MAX_QUOTED - 3] + "..."
    return f"'{printable(cut)}'"


def printable(text: str) -> str:
    """The text with control characters and unpaired surrogates escaped."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)
