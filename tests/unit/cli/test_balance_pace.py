"""How many moves of `logd cluster balance` begin at one look, and what a look asks for."""

from dataclasses import replace

import pytest
from logd_wire.errors import UnknownTopicError

from logd.cli.actions.balancing import _Moves
from tests.unit.reports.test_draining import part, topic


class EndlessMoves:
    """An admin of a cluster in which no move ends."""

    def __init__(self):
        self.parts = {("t", number): part(number, 1) for number in range(10)}
        self.listings = 0

    def list_topics(self, **_):
        self.listings += 1
        return [topic(*self.parts.values(), name="t")]

    def list_reassignments(self):
        return {key: each for key, each in self.parts.items() if each.target}

    def reassign_partitions(self, plan):
        if plan.keys() - self.parts.keys():
            raise UnknownTopicError("there is no such topic")
        begun = {key: replace(self.parts[key], target=target) for key, target in plan.items()}
        self.parts |= begun
        return begun


@pytest.mark.parametrize(("at_once", "moving"), [(1, [1, 2, 2]), (2, [2, 2, 2]), (4, [4, 4, 4])])
def test_a_second_move_begins_beside_a_long_one(at_once, moving):
    admin = EndlessMoves()
    moves = _Moves(admin, dict.fromkeys(admin.parts, (2,)), at_once, None)
    assert [len(moves.advance()) for _ in moving] == moving
    assert admin.listings == 1


def test_the_moves_of_a_deleted_topic_are_dropped_together():
    admin = EndlessMoves()
    moves = _Moves(admin, dict.fromkeys(admin.parts, (2,)), 1, None)
    moves.advance()
    admin.parts.clear()
    assert [moves.advance(), moves.advance()] == [{}, {}]
    assert (len(moves.waiting), admin.listings) == (0, 2)


def test_a_rate_counts_the_size_that_a_partition_has_when_it_moves():
    admin = EndlessMoves()
    moves = _Moves(admin, dict.fromkeys(admin.parts, (2,)), 4, 1_000)
    assert len(moves.advance()) == 4
    admin.parts = {
        key: replace(each, target=(), size_bytes=5_000) for key, each in admin.parts.items()
    }
    assert len(moves.advance()) == 1
