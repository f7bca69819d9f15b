"""Support for ``Timestamp`` in the serialisers of other libraries."""
