"""How transactions stand on one node, for metrics and health checks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from logd.node.broker import Broker
from logd.runtime.pacing import Pausing, slices
from logd.runtime.replicas.partition import Partition

_PARTITIONS_AT_ONCE: Final = 500


class TransactionGauges(NamedTuple):
    """The ids that a node coordinates, and `oldest_transaction_ms`."""

    ids: int
    open: int
    outcomes: Mapping[str, int]
    oldest_ms: int


def measure_transactions(broker: Broker) -> Pausing[TransactionGauges]:
    oldest_ms = yield from oldest_transaction_ms(broker)
    coordinator = broker.transactions
    machines = coordinator.machines
    return TransactionGauges(
        ids=sum(machine.id_count for machine in machines),
        open=sum(machine.open_count for machine in machines),
        outcomes=dict(coordinator.outcomes),
        oldest_ms=oldest_ms,
    )


def oldest_transaction_ms(broker: Broker) -> Pausing[int]:
    """The longest that a transaction has held readers back in a partition that this node leads.

    The partitions are asked, not the coordinators, so one whose marker is lost counts too.
    """
    ages_ms = [pending.age_ms for pending in broker.groups.open_transactions()]
    for some in slices(list(broker.local_partitions()), _PARTITIONS_AT_ONCE):
        ages_ms += _ages_ms(broker, some)
        if len(some) == _PARTITIONS_AT_ONCE:
            yield
    return max(ages_ms, default=0)


def _ages_ms(broker: Broker, partitions: list[Partition]) -> Iterator[int]:
    now_ms = broker.steady_ms()
    for partition in partitions:
        log, end = partition.log, partition.high_watermark
        found = log.transactions.all()
        if not found or not partition.leads(partition.leader_epoch):
            continue
        stable_end = log.stable_end(end)
        if stable_end is not None and stable_end < end:
            # Those before it have lost their records to retention, and hold nobody back.
            begun = [each.since_ms for each in found if each.first_offset <= stable_end]
            if begun:
                yield max(now_ms - begun[-1], 0)
