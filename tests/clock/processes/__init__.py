"""Tests with several processes or threads."""

# pytest: slow
