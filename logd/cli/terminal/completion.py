"""Dynamic completion: the cluster has a second to answer, and no error reaches the terminal."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

import typer

from logd.cli.options import invocation_of
from logd.cli.process import startup

if TYPE_CHECKING:
    from logd_client import Admin, TopicInfo

BUDGET_SECONDS = 1.0


def within_budget(ask: Callable[[], list[str]]) -> list[str]:
    """The answer of `ask`, or nothing when it fails or takes longer."""
    answer: list[str] = []

    def run() -> None:
        with contextlib.suppress(Exception):
            answer.extend(ask())

    thread = threading.Thread(target=run, daemon=True, name="logd-completion")
    thread.start()
    thread.join(BUDGET_SECONDS)
    return [] if thread.is_alive() else answer


def _from_cluster(
    ctx: typer.Context, incomplete: str, names: Callable[[Admin], Iterable[str]]
) -> list[str]:
    """Those of `names` that begin with what was typed. Imports do not count against the budget."""
    from logd.cli.connection.connect import open_admin

    startup.load("cluster")
    invocation = invocation_of(ctx)
    invocation.verbose = 0

    def ask() -> list[str]:
        with open_admin(invocation) as admin:
            return [name for name in names(admin) if name.startswith(incomplete)]

    return within_budget(ask)


def topic_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Topics."""
    return _from_cluster(ctx, incomplete, lambda admin: sorted(map(_typed, admin.list_topics())))


def _typed(topic: TopicInfo) -> str:
    """The stored name where a shell would interpret the declared one."""
    return topic.queue_name if re.fullmatch(r"\w[\w.:@/%-]*", topic.queue_name) else topic.name


def partition_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """TOPIC:PARTITION."""

    def names(admin: Admin) -> list[str]:
        return [f"{_typed(t)}:{p.partition}" for t in admin.list_topics() for p in t.partitions]

    return _from_cluster(ctx, incomplete, names)


def topic_or_partition_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Topics, and after a colon their partitions."""
    return (partition_names if ":" in incomplete else topic_names)(ctx, incomplete)


def group_ids(ctx: typer.Context, incomplete: str) -> list[str]:
    """Consumer groups."""
    return _from_cluster(ctx, incomplete, lambda admin: (g.group_id for g in admin.list_groups()))


def transactional_ids(ctx: typer.Context, incomplete: str) -> list[str]:
    """Transactional ids, without those that a shell would interpret."""

    def names(admin: Admin) -> list[str]:
        found = (each.transactional_id for each in admin.list_transactions())
        return [name for name in found if re.fullmatch(r"\w[\w.:@/-]*", name)]

    return _from_cluster(ctx, incomplete, names)


def subject_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Subjects of the schema registry, without those that a shell would interpret."""
    from logd_client.schemas import SchemaRegistry

    names = _from_cluster(ctx, incomplete, lambda admin: SchemaRegistry(admin).subjects())
    return [name for name in names if re.fullmatch(r"\w[\w.:@/-]*", name)]


def possible_queues(admin: Admin) -> list[str]:
    """Queues, and topics whose settings the caller may not see."""
    return [topic.shown_name for topic in queue_topics(admin)]


def queue_topics(admin: Admin) -> list[TopicInfo]:
    found = [t for t in admin.list_topics() if not t.config or t.config.get("queue") == "true"]
    return sorted(found, key=lambda topic: topic.shown_name)


def queue_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Queues."""
    return _from_cluster(ctx, incomplete, lambda admin: map(_typed, queue_topics(admin)))


def exchange_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Exchanges, without names that a shell would interpret."""
    names = _from_cluster(ctx, incomplete, lambda admin: (e.name for e in admin.list_exchanges()))
    return [name for name in names if re.fullmatch(r"\w[\w.:@/-]*", name)]


def failed_job_ids(ctx: typer.Context, incomplete: str) -> list[str]:
    """The newest failed jobs of the queue; by position where a shell would interpret the id."""

    def names(admin: Admin) -> list[str]:
        jobs = admin.queue(ctx.params["name"]).failed(200)
        return [job.id if re.fullmatch(r"\w[\w.:@/-]*", job.id) else job.position for job in jobs]

    return _from_cluster(ctx, incomplete, names)


def schedule_names(ctx: typer.Context, incomplete: str) -> list[str]:
    """Schedules of the queue, without names that a shell would interpret."""

    def names(admin: Admin) -> list[str]:
        found = admin.queue(ctx.params["name"]).schedules()
        return [each.name for each in found if re.fullmatch(r"\w[\w.:@/-]*", each.name)]

    return _from_cluster(ctx, incomplete, names)


def node_ids(ctx: typer.Context, incomplete: str) -> list[str]:
    """Node ids; in a list with commas, those that it lacks."""
    *chosen, _ = incomplete.split(",")

    def names(admin: Admin) -> list[str]:
        ids = [str(member.id) for member in admin.describe_cluster().members]
        return [",".join([*chosen, each]) for each in ids if each not in chosen]

    return _from_cluster(ctx, incomplete, names)


def topic_setting_names(incomplete: str) -> list[str]:
    """Names of topic settings."""
    from logd.model.topic_config import ALL_TOPIC_SETTINGS

    return [each.name for each in ALL_TOPIC_SETTINGS if each.name.startswith(incomplete)]


def topic_settings(incomplete: str) -> list[str]:
    """`KEY=`, and once the key is certain also its choices or its default. A shell puts a space
    after a single offer; with several it stops at the `=`."""
    from logd.model.topic_config import ALL_TOPIC_SETTINGS

    key = "".join(incomplete.partition("=")[:2])
    found = [each for each in ALL_TOPIC_SETTINGS if f"{each.name}=".startswith(key)]
    offers = [f"{each.name}=" for each in found if "=" not in key]
    if len(found) == 1:
        (only,) = found
        offers += [f"{only.name}={value}" for value in only.choices or [only.default] if value]
    return [offer for offer in offers if offer.startswith(incomplete)]
