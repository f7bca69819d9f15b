"""The clock: timestamps, their rules, time sources, intervals and host pages."""
