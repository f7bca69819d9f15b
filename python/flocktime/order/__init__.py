"""Causal order: handle each event only after the events that it depends on.

``in_order`` merges live feeds by timestamp. ``Progress`` waits until a write is applied (read-your-writes).
``CausalBuffer`` reorders messages from several logs by their dependencies.
"""

from flocktime.order._causal.buffer import CausalBuffer, CausalBufferFull, CausalBufferStats
from flocktime.order._feeds import FeedFailed
from flocktime.order._in_order import in_order
from flocktime.order._in_order_async import in_order_async
from flocktime.order._progress import NotApplied, Progress
from flocktime.order.delivery import Delivery
from flocktime.order.merge import Ordered, Watermark
from flocktime.order.version_vector import InvalidVersionVector, VersionVector

__all__ = [
    "CausalBuffer",
    "CausalBufferFull",
    "CausalBufferStats",
    "Delivery",
    "FeedFailed",
    "InvalidVersionVector",
    "NotApplied",
    "Ordered",
    "Progress",
    "VersionVector",
    "Watermark",
    "in_order",
    "in_order_async",
]
