"""``CausalBuffer`` and its parts. Start with ``buffer.py``. ``Delivery`` is in ``order/delivery.py``, which pickles name."""
