"""Stream windows on a fake Kafka cluster, which needs no broker and simulates time."""
