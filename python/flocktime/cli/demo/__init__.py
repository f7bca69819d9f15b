"""``flocktime demo``. It begins in ``command.py``."""
