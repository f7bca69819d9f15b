"""The choice of the offset at which a member begins to read a partition. Start with ``resumer.py``."""
