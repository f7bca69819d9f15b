"""``flocktime compare``: compares two result tables, and finds where a view can switch from one to the other."""
