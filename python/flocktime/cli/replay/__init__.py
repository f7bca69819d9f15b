"""``flocktime replay``. It begins in ``command.py``."""
