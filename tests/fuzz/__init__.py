"""Coverage-guided fuzzing of the parsers. ``./check fuzz`` runs it, and README.md explains it."""
