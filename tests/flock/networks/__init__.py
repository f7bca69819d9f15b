"""Real members on the networks that people have. Each test builds its network in namespaces that no packet can leave."""

# pytest: slow
