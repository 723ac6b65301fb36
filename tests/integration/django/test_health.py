"""`manage.py logd_worker --admin`."""

from tests.integration.django.test_schedules import node, site
from tests.support.nodes import free_port
from tests.support.probes import Probes

__all__ = ["node", "site"]


def test_a_worker_serves_its_health(site):
    probes = Probes(f"127.0.0.1:{free_port()}")
    assert f"http://{probes.address}" in site.start({}, "-c", "3", "--admin", probes.address)
    probes.wait("/readyz")
    assert probes.metric("logd_worker_concurrency") == 3
