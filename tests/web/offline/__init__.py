"""The example of ``docs/guide/offline.md``."""
