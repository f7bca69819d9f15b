"""Stream windows over Apache Kafka."""

# pytest: slow
