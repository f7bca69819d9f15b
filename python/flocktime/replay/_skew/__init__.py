"""Which clock is wrong, and by how much."""
