"""``flocktime node``. It begins in ``command.py``."""
