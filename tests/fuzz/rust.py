"""The fuzz targets for Rust."""

NAMES = []


class RustTarget:
    pass
