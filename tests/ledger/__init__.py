"""The ledger of ``Table.follow``: each event is counted in a row, or kept in ``flocktime_asides``."""
