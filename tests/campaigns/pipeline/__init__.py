"""``flocktime.stream.redis`` under kills, terminations, pauses, lost replies and a restored database."""
