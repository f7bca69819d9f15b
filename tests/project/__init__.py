"""The repository's own rules and tools."""
