"""Which settings keep less, and how long the backup before a loss stays."""

from __future__ import annotations

import pytest

from logd.backups.losses import LossKind, Mark, keeps_less
from logd.backups.thinning import DAY_MS, DAYS, Keep, kept_for_losses
from logd.model.topic_config import parse_topic_config


@pytest.mark.parametrize(
    ("more", "less"),
    [
        ({}, {"retention.ms": "1d"}),
        ({"retention.ms": "-1"}, {}),
        ({}, {"retention.bytes": "1000"}),
        ({}, {"retention.records": "10"}),
        ({}, {"cleanup.policy": "compact,delete"}),
        ({"cleanup.policy": "compact"}, {"cleanup.policy": "compact,delete"}),
        ({"queue": "true"}, {"queue": "true", "queue.keep_failed": "1h"}),
    ],
)
def test_only_a_change_towards_keeping_less_counts(more, less):
    more, less = parse_topic_config(more), parse_topic_config(less)
    assert keeps_less(more, less) and not keeps_less(less, more)


def stays(kind, days, keep, *, is_partial=False):
    """Whether backup 1 stays, with a loss on day 100 and later backups on these days."""
    began = {number: day * DAY_MS for number, day in enumerate([0, 100, *days], 1)}
    return 1 in kept_for_losses([Mark(1, 100 * DAY_MS, kind)], began, keep, is_partial=is_partial)


def test_the_retention_counts_days_with_a_backup_from_when_the_loss_was_noticed():
    assert stays(LossKind.DELETED, [101, 102], Keep(days=2))
    assert stays(LossKind.DELETED, [9_000, 101], Keep(days=2))
    assert not stays(LossKind.DELETED, [101, 102, 103], Keep(days=2))


def test_a_count_of_backups_makes_an_exception_only_for_accidents():
    assert not stays(LossKind.DELETED, [], Keep(1))
    assert stays(LossKind.REWOUND, [100 + DAYS], Keep(1))
    assert not stays(LossKind.REWOUND, [101 + DAYS], Keep(1))


@pytest.mark.parametrize("keep", [Keep(1), Keep(days=1)])
def test_the_last_complete_backup_stays_until_there_is_another(keep):
    assert stays(LossKind.UNAVAILABLE, range(101, 200), keep, is_partial=True)
    assert not stays(LossKind.UNAVAILABLE, range(101, 200), keep)
