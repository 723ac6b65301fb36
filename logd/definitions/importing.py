"""Compares all of a file with a cluster, plans its import, and keeps its originals."""

from __future__ import annotations

from functools import partial

from logd_client import Admin

from logd.definitions import access
from logd.definitions.cluster import declare, read_image, set_originals
from logd.definitions.document import Document
from logd.definitions.exporting import export_definitions
from logd.definitions.originals import changes_to, keys_in, originals_of
from logd.definitions.plan import Plan
from logd.definitions.policies import omit_parameters, plan_policies
from logd.definitions.topology import TopologyPlanner
from logd.metadata import ClusterImage


def plan_import(admin: Admin, image: ClusterImage, document: Document) -> Plan:
    """Raises BadDefinitions. Nothing changes until the plan is applied."""
    plan = Plan()
    access.plan(admin, document, plan)
    plan_policies(admin, image, document, plan)
    TopologyPlanner(image, partial(declare, admin), plan).add(document)
    omit_parameters(document, plan)
    for key in document.unknown:
        plan.omit(repr(key[:64]), "RabbitMQ's format has no such list")
    return plan


def keep_originals(
    admin: Admin, document: Document, plan: Plan, vhost: str | None, *, forget_others: bool
) -> list[str]:
    """Store what the applied plan has omitted. Returns notes on what could not be stored."""
    image = read_image(admin)
    in_use = export_definitions(admin, None, in_use=True).lists
    found = list(originals_of(document, plan, in_use, image.access.users))
    held = image.topology.originals
    notes: list[str] = []
    forgotten = keys_in(held, vhost) if forget_others else []
    set_originals(admin, changes_to(held, found, forgotten, notes))
    return notes
