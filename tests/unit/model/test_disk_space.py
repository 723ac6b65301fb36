"""What a node believes of a file system's inodes."""

import pytest

from logd.model.disk_space import DiskSpace


@pytest.mark.parametrize("free_inodes", [-1, 0, 2**64 - 1])
def test_a_file_system_without_a_limit_on_inodes_lacks_none(free_inodes):
    assert DiskSpace(0).updated(7, 5_000, free_inodes) == DiskSpace(7)


def test_counted_inodes_can_run_out():
    assert DiskSpace(0).updated(7, 5_000, 1).updated(7, 5_000, 0).lacks_inodes


@pytest.mark.parametrize(
    ("free_inodes", "lacks", "is_short"),
    [(199, True, True), (200, False, True), (224, False, True), (225, False, False)],
)
def test_a_shortage_is_reported_a_little_beyond_the_lack(free_inodes, lacks, is_short):
    space = DiskSpace(7, 1_000, free_inodes)
    assert (space.lacks_inodes, space.is_short_of_inodes) == (lacks, is_short)


@pytest.mark.parametrize(("inodes", "free_inodes"), [(0, 0), (1_000_000, 2_000)])
def test_uncounted_inodes_or_a_few_thousand_are_enough(inodes, free_inodes):
    space = DiskSpace(0).updated(7, inodes, free_inodes)
    assert not space.is_short_of_inodes
    assert space.replicas_left(0) > 100
