"""The Kafka sweep fails one request of a collector, then the next request, and checks the table in each trial."""
