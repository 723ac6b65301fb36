"""The health checks of the management API. Any user may ask, so they give no details."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from logd.management.calls import Call, RefusalError, Route
from logd.management.fields import node_name

_FAILED: Final = {"status": "failed"}


async def node_is_ready(call: Call) -> bytes:
    return _verdict([each.name for each in await call.reasons()])


async def node_is_in_service(call: Call) -> bytes:
    """For load balancers. Consumers have to reach a node whose disk is full."""
    return _verdict([each.name for each in await call.reasons() if each.name != "disk_full"])


async def cluster_has_no_alarm(call: Call) -> bytes:
    if names := list(map(node_name, call.services.monitoring.disk_alarms())):
        reason = f"the disk of {', '.join(names)} takes no writes; see `logd cluster health`"
        alarms = [{"node": name, "resource": "disk"} for name in names]
        raise RefusalError(503, reason, {**_FAILED, "alarms": alarms})
    return await node_is_ready(call)


async def node_may_stop(call: Call) -> bytes:
    call.services.monitoring.check_current()
    if await call.services.monitoring.is_quorum_critical(call.caller):
        reason = "without this node, too few replicas or voters are left; see `logd cluster health`"
        raise RefusalError(503, reason, _FAILED)
    return _verdict([])


def _verdict(reasons: list[str]) -> bytes:
    if reasons:
        reason = f"this node is not ready: {', '.join(reasons)}; see `logd cluster health`"
        raise RefusalError(503, reason, _FAILED)
    return b'{"status":"ok"}'


CHECKS: Final[Mapping[str, Route]] = {
    "health/checks/alarms": cluster_has_no_alarm,
    "health/checks/local-alarms": node_is_ready,
    "health/checks/is-in-service": node_is_in_service,
    "health/checks/ready-to-serve-clients": node_is_in_service,
    "health/checks/virtual-hosts": node_is_in_service,
    "health/checks/node-is-quorum-critical": node_may_stop,
    "healthchecks/node": node_is_ready,
    "aliveness-test/{vhost}": node_is_ready,
}
