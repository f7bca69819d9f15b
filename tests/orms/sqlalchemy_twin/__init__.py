"""Runs random statements on models with ``sync_hide_deleted`` and on a plain twin, whose deleted rows are really gone.

``queries.py`` and ``writes.py`` generate the statements. ``database.py`` runs them, and ``verdicts.py`` compares the outcomes.
"""
