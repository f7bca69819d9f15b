"""Random histories of three databases, and a model that knows how they must end."""
