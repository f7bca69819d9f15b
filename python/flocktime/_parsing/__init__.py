"""Input helpers for several features: the opener of files, and the parsers of written times and network addresses."""
