"""Finds Node, which runs the tests of JavaScript."""

import shutil
import subprocess

NODE = shutil.which("node")


def has_node() -> bool:
    """Whether there is Node 26 or newer."""
    if NODE is None:
        return False
    version = subprocess.run([NODE, "--version"], capture_output=True, text=True, check=True).stdout
    return int(version.removeprefix("v").partition(".")[0]) >= 26
