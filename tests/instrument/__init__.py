"""Tests of ``instrument()``."""

# pytest: slow
