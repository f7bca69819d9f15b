"""Go and Node services between Python services."""

# pytest: slow
