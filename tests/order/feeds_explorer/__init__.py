"""Runs event buffers, ``in_order_async`` and a query through faults, and compares their output with the true history.

``world`` simulates the services and the collector. ``promises`` contains what the manual promises, and ``limits`` its exceptions.
``search`` chooses the faults. These modules use none of the merge's own rules.
"""

# pytest: slow
