"""The order in which the queues of a node take their turns."""

import asyncio
from dataclasses import dataclass

from logd.runtime.callbacks import TURNS
from logd.runtime.queues.turns import TurnScheduler
from logd.testing.loop import VirtualLoop


@dataclass(eq=False)
class Taker:
    name: str
    turn_work: int
    taken: list

    def take_turn(self):
        self.taken.append(self.name)


def turns_of(works, early=""):
    """The names of those that take their turns at once, and in each iteration of the loop."""

    async def scenario():
        scheduler, taken, loop = TurnScheduler(None), [], asyncio.get_running_loop()
        takers = {name: Taker(name, work, taken) for name, work in works.items()}
        for taker in takers.values():
            scheduler.add(taker)
        for name in early:
            scheduler.take_early(takers[name])
        ended = loop.create_future()

        def mark(left):
            taken.append("|")
            loop.call_soon(mark if left else ended.set_result, left - 1)

        mark(len(works))
        await ended
        return "".join(taken).rstrip("|")

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(scenario())


def test_quiet_queues_go_first_and_together_and_busy_ones_each_in_a_step():
    assert turns_of({"A": TURNS.budget_us, "B": TURNS.budget_us, "a": 50, "b": 50}) == "|abA|B"


def test_a_crowd_of_quiet_queues_is_cut_and_starves_no_busy_one():
    works = dict.fromkeys("abcdefghij", TURNS.budget_us // 8)
    assert turns_of({**works, "A": TURNS.budget_us}) == "|abcdefghA|ij"


def test_only_the_first_busy_queue_decides_before_a_sync():
    assert turns_of({"A": TURNS.budget_us, "B": TURNS.budget_us, "a": 50}, early="ABa") == "Aa|B"


async def test_an_early_turn_that_is_cut_short_goes_on_in_a_later_iteration():
    scheduler = TurnScheduler(None)

    class CutShort(Taker):
        def take_turn(self):
            super().take_turn()
            if len(self.taken) < 3:
                scheduler.add(self)

    taker = CutShort("A", TURNS.budget_us, [])
    scheduler.add(taker)
    scheduler.take_early(taker)
    for count in (1, 2, 3):
        assert len(taker.taken) == count
        await asyncio.sleep(0)
