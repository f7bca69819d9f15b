"""Fault campaigns, and the tests of their harnesses."""

# pytest: slow
