"""The steps of ``./check``, as sessions of nox. ``noxfile.py`` combines them into groups."""
