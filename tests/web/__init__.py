"""Tests of the live page."""

# pytest: slow
