"""The run of a query on one partition, without I/O. Start with ``run.py``."""
