"""The event buffer."""
