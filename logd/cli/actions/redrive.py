"""Sends a topic's dead letters back, for `logd topic redrive`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from logd_client import Admin, Consumer, Producer, TopicPartition
from logd_wire.acl_commands import allowing_hint
from logd_wire.errors import AuthError

from logd.cli.actions.range_reader import Range, read_ranges
from logd.cli.connection.connect import open_admin, open_consumer, open_producer
from logd.cli.options import Invocation, confirm
from logd.cli.terminal.output import emit
from logd.model.access import Resource, rule_options
from logd.reports.redrive import NO_TOPIC, Round, Tally, progress_in


def redrive(invocation: Invocation, name: str, groups: Sequence[str]) -> None:
    """Letters that fail again meanwhile are left for the next run."""
    total = Tally()
    with (
        open_admin(invocation) as admin,
        open_consumer(invocation, auto_offset_reset="earliest") as consumer,
        open_producer(invocation) as producer,
    ):
        topic = admin.describe_topic(name)
        progress = progress_in(topic, map(admin.group_commits, groups))
        found = consumer.end_offsets([TopicPartition(topic.name, number) for number in progress])
        ends = {each.partition: end for each, end in found.items()}
        try:
            while any((letters := Round(topic.name, progress, ends)).spans.values()):
                _read(admin, consumer, topic.name, letters)
                if (tally := letters.tally()).homeless:
                    confirm(invocation, f"Skip {tally.skipping}?")
                # A topic without letters was named by mistake, and must not lag in these groups.
                _send(admin, producer, groups if tally.outcome or total.outcome else (), letters)
                total.add(tally)
        finally:
            if total.outcome:
                invocation.say(total.outcome)
    if not total.outcome:
        invocation.say(f"Group {groups[0]} has no dead letters left to send back.")
    rows = [[it, total.sent[it], total.homeless[it]] for it in sorted(total.sent | total.homeless)]
    emit(
        invocation,
        document={"sent": total.sent, "without_topic": total.homeless, "without_copy": total.bare},
        tables=[("topics", ["TOPIC", "SENT", "SKIPPED"], rows)],
        names=sorted(total.sent),
    )


def _read(admin: Admin, consumer: Consumer[bytes, bytes], topic: str, letters: Round) -> None:
    ranges = {
        TopicPartition(topic, number): Range(span.start, span.start, span.stop, span.start)
        for number, span in letters.spans.items()
    }
    for records in read_ranges(consumer, ranges, None):
        letters.take(records)
        if letters.is_full:
            break
    for name in letters.origins:
        with suppress(*NO_TOPIC):
            letters.place(name, admin.describe_topic(name))


def _send(
    admin: Admin, producer: Producer[bytes, bytes], groups: Sequence[str], letters: Round
) -> None:
    # A refusal after some letters are stored would have the next run repeat those.
    identity = admin.whoami()
    if identity.mode == "enforced" and not identity.super_user:
        for name in letters.tally().sent:
            if not admin.check_access(identity.principal, "WRITE", Resource.TOPIC, name):
                raise AuthError(
                    f"{identity.principal} may not WRITE topic {name!r}",
                    hint=allowing_hint(
                        identity.principal, rule_options("WRITE", Resource.TOPIC), name
                    ),
                )
    for group in groups:
        admin.store_group_commits(group, letters.commits())
    for name, record in letters.records():
        producer.send_many(name, [record])
    producer.flush()
    commits = letters.finish()
    for group in groups:
        admin.store_group_commits(group, commits)
