"""Tests of the ``flocktime`` command."""

# pytest: slow
