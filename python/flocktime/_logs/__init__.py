"""Implements ``flocktime merge``, which prints the lines of several logs in the order of their timestamps.

In this package, a *timestamp* is a flocktime ``Timestamp``, and an *ordinary time* is a wall-clock time such as ``12:00:03``.
``flocktime._pure.log_lines`` defines *blocks*, *columns* and *keyed lines*.

A *record* is one log entry, including continuation lines such as a traceback. A *source* is one process, pod or stream in a file.
A *wrapper* is the prefix or the fields that a tool such as Docker adds to each line.

Each line gets a sort *key* from its own timestamp, or else from its ordinary time. A line with neither normally gets the key of
the record that it continues. A stable sort by key then keeps tracebacks with their records.

Lines are bytes, so that ASCII-compatible encodings pass through unchanged. UTF-16 and UTF-32 are converted to UTF-8 first. Lines
are parsed as Latin-1, with one character per byte.

| module | job |
|---|---|
| ``files`` | reads blocks of lines from plain or compressed files |
| ``arrays`` | turns a JSON array into lines |
| ``exports`` | keeps the rows of CSV whole, reverses a file that is newest first, and finds a missing date |
| ``wrappers``, ``rows`` | separate what Docker, Kubernetes, journald and log viewers add from what the service has written |
| ``places`` | finds the timestamps in a line, and describes their positions |
| ``stamps`` | decides which timestamp is the line's own, and which are only mentioned |
| ``layouts`` | learns where a source writes its ordinary time |
| ``times`` | converts a written time to microseconds |
| ``zones`` | looks up the zones that times state by name |
| ``date_order`` | decides whether a file writes the day or the month first |
| ``buffering`` | finds when a line was written, if its wrapper received it later |
| ``keys`` | gives each line its key |
| ``time_formats``, ``format_keys`` | compute the keys with the user's ``--time-format`` in place of ``layouts`` |
| ``sorting`` | sorts any number of lines in limited memory |
| ``selecting`` | keeps the records that the user has asked for |
"""
