"""Compares all of a file with a cluster, and plans its import."""

from __future__ import annotations

from functools import partial

from logd_client import Admin

from logd.definitions import access
from logd.definitions.cluster import declare
from logd.definitions.document import Document
from logd.definitions.plan import Plan
from logd.definitions.policies import omit_parameters, plan_policies
from logd.definitions.topology import TopologyPlanner
from logd.metadata import ClusterImage


def plan_import(admin: Admin, image: ClusterImage, document: Document) -> Plan:
    """Raises BadDefinitions. Nothing changes until the plan is applied."""
    plan = Plan()
    access.plan(admin, document, plan)
    plan_policies(admin, image.topology, document, plan)
    TopologyPlanner(image, partial(declare, admin), plan).add(document)
    omit_parameters(document, plan)
    for key in document.unknown:
        plan.omit(repr(key[:64]), "RabbitMQ's format has no such list")
    return plan
