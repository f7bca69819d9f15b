"""``deskew`` corrects a clock that has drifted for months."""

import pytest

from .scenes import Process, Scene


@pytest.mark.slow
@pytest.mark.parametrize(("offset_ms", "drift"), [(240_000, 20e-6), (-3_600_000, -50e-6)])
def test_a_drifting_clock_with_a_large_offset_is_corrected(offset_ms, drift, tmp_path):
    """All spans of an hour end up within 2 ms, although the drift times the offset exceeds the network latency."""
    scene = Scene()
    for at_ms in range(0, 3_600_000, 18_000):
        stock = Process("stock", offset_ms + drift * at_ms)
        request = scene.call(Process("shop"), stock, None, at_ms, work_ms=10)
        scene.call(stock, Process("price"), request, at_ms + 3)
        scene.call(Process("shop"), Process("price"), None, at_ms + 20)
    _, errors_ms = scene.corrected(tmp_path)
    assert max(map(abs, errors_ms)) < 2
