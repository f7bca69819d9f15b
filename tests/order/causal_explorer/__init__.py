"""Runs a ``CausalBuffer`` through every schedule of small histories, and checks its documented promises.

``scenarios`` lists the histories and the disturbances. ``world`` plays the broker and the consumer, ``promises`` judges each of
their steps, and ``search`` tries all orders of those steps.
"""

# pytest: slow
