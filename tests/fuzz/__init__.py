"""Coverage-guided fuzzing of the parsers. ``./check fuzz`` runs it, and CONTRIBUTING.md explains it."""
