"""Tells PyInstaller what flocktime needs beside its import statements. PyInstaller finds this package by an entry point."""

from pathlib import Path


def hook_dirs() -> list[str]:
    """The folders with PyInstaller's hooks for flocktime."""
    return [str(Path(__file__).parent)]
