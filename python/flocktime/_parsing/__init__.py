"""Input helpers for several features: the opener of files, and the parsers of times, timestamps and network addresses."""
