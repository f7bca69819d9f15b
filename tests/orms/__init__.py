"""Timestamps through SQLAlchemy and Django on all four database engines: ordered columns, and replicated rows."""

# pytest: slow
