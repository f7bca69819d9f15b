"""The sweep of thread switches."""

# pytest: slow
