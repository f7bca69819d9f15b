"""Splits and joins network addresses of the form ``HOST:PORT``, in which an IPv6 host has brackets."""

import re
from typing import Final

_ADDRESS: Final = re.compile(r"(?:\[(?P<ipv6>.+)\]|(?P<name>[^:]*))(?::(?P<port>\w+))?", re.ASCII)


def split_address(address: str) -> tuple[str, str]:
    """Return the host without brackets, and the port as text, which is empty if there is no port.

    Text of any other form, such as ``fd00::7``, is returned whole as the host. The caller validates both parts.
    """
    match = _ADDRESS.fullmatch(address)
    if match is None:
        return address, ""
    return match["ipv6"] or match["name"], match["port"] or ""


def join_address(host: str, port: int) -> str:
    """Return an address such as ``orders:7700`` or ``[fd00::7]:7700``."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
