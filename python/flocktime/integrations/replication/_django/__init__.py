"""Connects the rules of replicated rows to Django. Users import ``replication.django``."""
