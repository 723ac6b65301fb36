"""Lists the topics in the tier's bucket, and attaches one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from logd_wire.errors import TopicExistsError, UnknownTopicError
from logd_wire.names import check_topic_name

from logd.cli.connection.connect import open_admin
from logd.cli.exits import UsageProblem
from logd.cli.options import Format, Invocation, confirm, will_ask
from logd.cli.terminal.output import emit
from logd.reports import tier

if TYPE_CHECKING:
    from logd_client import BucketTopic


def list_topics(invocation: Invocation, name: str | None) -> None:
    if name is not None:
        check_topic_name(name)
    with open_admin(invocation) as admin:
        topics = admin.list_tier(name or "")
    if name and not topics:
        raise _unknown(name)
    by_partition = name or invocation.format is Format.WIDE
    emit(
        invocation,
        document=list(map(tier.document, topics)),
        tables=[("topics", *(tier.partition_rows if by_partition else tier.topic_rows)(topics))],
        names=[each.name for each in topics if each.name],
    )
    for each in topics:
        for words in tier.faults(each):
            invocation.say(f"warning: {words}")


def attach_topic(
    invocation: Invocation, name: str, source: str, new_name: str, config: Mapping[str, str]
) -> None:
    check_topic_name(name)
    check_topic_name(new_name)
    with open_admin(invocation) as admin:
        chosen = _chosen(admin.list_tier(name), name, source)
        is_attached = chosen.state == "here" and not chosen.needs_take_over
        if not is_attached and any(
            each.name == new_name for each in admin.list_topics(brief=True, partitions=False)
        ):
            raise TopicExistsError(
                f"topic {new_name} already exists",
                hint="attach the bucket's under another name, with --as NAME",
            )
        if chosen.needs_take_over:
            _ask(invocation, chosen)
        attached = admin.attach_tier(
            chosen.folder, name=new_name, config=config, take_over=chosen.needs_take_over
        )
    emit(
        invocation,
        document=tier.document(attached),
        tables=[("attached", *tier.partition_rows([attached]))],
        names=[attached.name],
    )
    for words in tier.faults(attached):
        invocation.say(f"warning: {words}")
    invocation.say(tier.what_is_missing(attached))


def _chosen(topics: Sequence[BucketTopic], name: str, source: str) -> BucketTopic:
    topics = [each for each in topics if each.folder.startswith(source)]
    # The node explains why a topic of this cluster cannot be attached.
    topics = [each for each in topics if each.state != "here" or each.needs_take_over] or topics
    if not topics:
        raise _unknown(f"{name} in a folder that begins with {source!a}" if source else name)
    if len(topics) > 1:
        choices = "; ".join(f"{each.folder} ({tier.summary(each)})" for each in topics)
        raise UsageProblem(f"the bucket has several topics {name}; choose with --from: {choices}")
    return topics[0]


def _ask(invocation: Invocation, topic: BucketTopic) -> None:
    words = (
        f"cluster {topic.cluster_id} may still run. It then neither uploads nor deletes "
        f"{topic.name}, and loses the records that this cluster's retention removes"
    )
    if not (invocation.yes or will_ask(invocation)):
        raise UsageProblem(f"{words}; add -y to take the topic")
    confirm(invocation, f"Take {topic.name} ({tier.summary(topic)})? Its {words}.")


def _unknown(what: str) -> UnknownTopicError:
    return UnknownTopicError(
        f"the bucket has no topic {what}",
        hint="see `logd tier list`; a cluster of 0.6.0 names its topics there once it is upgraded",
        retriable=False,
    )
