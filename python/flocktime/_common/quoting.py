"""Makes text from files, peers and exceptions safe to show in a message, in a log or on a terminal."""


def printable(text: str) -> str:
    r"""Return the text on one line, with each unprintable character escaped, as in ``\n`` or ``\x1b``."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)


def shortened(text: str, limit: int = 60) -> str:
    """Cut the text to ``limit`` characters, including a final ``...``, and then make it ``printable``."""
    return printable(text if len(text) <= limit else text[: limit - 3] + "...")


def quoted(text: str) -> str:
    """Return the ``shortened`` text in quotes."""
    return f"'{shortened(text)}'"
