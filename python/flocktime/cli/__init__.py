"""The ``flocktime`` command.

This package is internal. Its name has no underscore because installed console scripts contain that name.
"""
