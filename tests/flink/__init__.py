"""Stream windows on Apache Flink."""

# pytest: slow
