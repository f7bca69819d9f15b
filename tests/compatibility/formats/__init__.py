"""One writer and one reader for each format.

Each module in ``NAMES`` has two functions. ``write(folder)`` writes files with the installed flocktime. ``read(folder)`` yields
pairs ``(label, result)`` that describe what flocktime reads in those files. A result must not depend on the time, on the
wording of a message, or on the version of Python or another package. Both functions also run with the previous release.
"""

#: Only flocktime reads these formats, so their bytes may change as long as the previous release reads the same values.
PRIVATE = (
    "kafka_limits",
    "kafka_sessions",
    "kafka_timing",
    "log_record",
    "pickled_run",
    "pickled_values",
    "saved_incomplete",
    "saved_keys",
    "saved_order",
    "saved_run",
    "saved_scan",
    "saved_text",
    "saved_timestamps",
    "stream_pickles",
)
#: Other programs read these formats too, so their readers also yield the raw contents.
SHARED = (
    "celery_result",
    "cursor_table",
    "django_cells",
    "django_replica",
    "feed",
    "log_lines",
    "sqlalchemy_cells",
    "sqlalchemy_replica",
    "tracestate",
)
NAMES = tuple(sorted(PRIVATE + SHARED))
