"""Scans on Kafka. As on Redis, one collector reads everything, so it does not matter which partition a key is in."""
