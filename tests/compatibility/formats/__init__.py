"""Formats that processes of different versions exchange.

Each module in ``NAMES`` has two functions. ``write(folder)`` writes files with the installed flocktime. ``read(folder)`` is like
a program in ``programs/``. It yields what flocktime makes of the files, and also their raw contents, as far as flocktime decides
them. Without the raw contents, the same change in the writer and the reader would go unnoticed.
"""

NAMES = (
    "celery_result",
    "cursor_table",
    "django_cells",
    "django_replica",
    "feed",
    "kafka_limits",
    "kafka_sessions",
    "kafka_timing",
    "log_lines",
    "log_record",
    "pickled_run",
    "saved_incomplete",
    "saved_order",
    "saved_run",
    "saved_text",
    "saved_timestamps",
    "sqlalchemy_cells",
    "sqlalchemy_replica",
    "stream_pickles",
    "tracestate",
)
