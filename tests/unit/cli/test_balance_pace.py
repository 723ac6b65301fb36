"""How many moves of `logd cluster balance` begin at one look."""

from dataclasses import replace

import pytest

from logd.cli.actions.balancing import _Moves
from tests.unit.reports.test_draining import part, topic


class EndlessMoves:
    """An admin of a cluster in which no move ends."""

    def __init__(self):
        self.parts = {("t", number): part(number, 1) for number in range(10)}

    def list_topics(self, **_):
        return [topic(*self.parts.values(), name="t")]

    def reassign_partitions(self, plan):
        begun = {key: replace(self.parts[key], target=target) for key, target in plan.items()}
        self.parts |= begun
        return begun


@pytest.mark.parametrize(("at_once", "moving"), [(1, [1, 2, 2]), (2, [2, 2, 2]), (4, [4, 4, 4])])
def test_a_second_move_begins_beside_a_long_one(at_once, moving):
    admin = EndlessMoves()
    moves = _Moves(admin, dict.fromkeys(admin.parts, (2,)), at_once, None)
    assert [len(moves.advance()) for _ in moving] == moving
