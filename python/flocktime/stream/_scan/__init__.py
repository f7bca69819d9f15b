"""Runs a scan: the state of each key, and the records that wait for their window to close."""
