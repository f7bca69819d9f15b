"""The recipes of the guide to joins, compared with DuckDB."""
