"""``flocktime compare``."""
