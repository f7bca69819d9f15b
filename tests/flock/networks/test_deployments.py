"""While all OS clocks are right, ordinary deployments keep the timestamps of ``instrument()`` close to them."""

from contextlib import closing

from tests.flock.networks.deployment import BURST_S, Deployment


def test_a_lone_pod_scales_out_and_is_replaced(network, tmp_path, campaign):
    """Timestamps stay within 10 ms of the OS clock, although the first pod's oscillator has drifted by over 30 ms."""
    watch_s = 20 if campaign else 2
    with closing(Deployment(network, tmp_path)) as deployment:
        if campaign:
            deployment.add(ppm=150)
            deployment.finish("alone", after_s=240)
        else:
            deployment.add(ppm=150, burst_s=BURST_S)
            deployment.finish("alone", after_s=BURST_S + 3)
        deployment.add()
        deployment.add()
        deployment.finish("scale-out", after_s=watch_s)
        deployment.roll()
        deployment.finish("rolling update", after_s=watch_s)
    assert max(deployment.worst_ms.values()) <= 10
