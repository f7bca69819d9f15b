"""The part of ``Table.follow`` that is specific to Kafka. Start with ``table_sink.py``."""
