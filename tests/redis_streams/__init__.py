"""Stream windows over Redis Streams."""

# pytest: slow
