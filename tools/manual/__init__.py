"""Builds the manual: ``python -m tools.manual`` writes the generated pages into ``docs/``, and the site into ``.check/site``."""
