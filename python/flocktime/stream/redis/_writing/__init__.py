"""The writer, which appends events to a stream in the background. Start with ``writer.py``."""
