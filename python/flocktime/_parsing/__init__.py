"""Input helpers for the readers of logs and traces: opening files, parsing written times, and quoting input in messages."""
