"""How the copying of a topic goes, in the form in which a lease carries it to `status`."""

from __future__ import annotations

from typing import Final, NamedTuple

COPYING: Final = "copying"
#: The mirror retries.
WAITING: Final = "waiting"
#: Somebody must act.
STOPPED: Final = "stopped"
NO_MIRROR: Final = "no mirror"


class TopicState(NamedTuple):
    """A topic's state, its lag in offsets if that is known, and what holds it up."""

    state: str = COPYING
    lag: int | None = None
    problem: str = ""

    def text(self) -> str:
        return f"{self.state};{'' if self.lag is None else self.lag};{self.problem}"

    @classmethod
    def parse(cls, text: str) -> TopicState:
        state, _, rest = text.partition(";")
        lag, _, problem = rest.partition(";")
        return cls(state or COPYING, int(lag) if lag.isdecimal() else None, problem)
