"""The calls of confluent-kafka, and the offsets that a consumer group commits."""
