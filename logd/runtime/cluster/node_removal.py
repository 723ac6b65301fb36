"""Removing or replacing a node, which takes several commands to the controller."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from logd_wire.errors import InvalidRequestError

from logd.metadata import Command, NodeRemoval, RemoveNode, ReplaceNode

#: Steps after which a removal that is not done is given back to the caller.
REMOVAL_STEPS_MAX: Final = 8


async def submit_in_steps(
    submit: Callable[[Command[NodeRemoval]], Awaitable[NodeRemoval]],
    command: RemoveNode | ReplaceNode,
) -> None:
    """Send a command that takes one step at a time until it is done.

    May be repeated, as long as the command names the directory that it means.
    """
    for _ in range(REMOVAL_STEPS_MAX):
        if (await submit(command)).done:
            return
    raise InvalidRequestError(
        f"node {command.node_id} is not gone yet: its removal takes more steps",
        hint="ask again",
        retriable=True,
    )
