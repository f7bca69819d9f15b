"""Connects the rules of replicated rows to SQLAlchemy. Users import ``replication.sqlalchemy``."""
