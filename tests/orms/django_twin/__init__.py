"""Random calls on Django models with ``sync_hide_deleted``, and on a plain twin whose deleted rows are really gone.

``schemas`` and ``calls`` generate plain data. ``databases`` runs the calls, and ``comparison`` judges their effects.
"""
