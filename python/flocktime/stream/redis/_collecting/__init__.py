"""The collector, which runs a query over a stream. Start with ``collector.py``."""
