"""``flocktime tail``. It begins in ``command.py``."""
