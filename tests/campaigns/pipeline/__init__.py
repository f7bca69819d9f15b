"""``flocktime.stream.redis`` under kills, terminations, pauses and lost replies."""
