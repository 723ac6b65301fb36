"""Which tasks of a virtual loop end with their owner."""

import asyncio
from contextvars import Context

from logd.testing.loop import OWNER, VirtualLoop


def test_a_task_with_an_empty_context_outlives_the_owner_of_its_creator():
    loop, owner = VirtualLoop(), object()

    async def main():
        OWNER.set(owner)
        never = asyncio.Event()
        owned = loop.create_task(never.wait())
        free = loop.create_task(never.wait(), context=Context())
        loop.cancel_owned(owner)
        return owned.cancelling(), free.cancelling()

    try:
        assert loop.run(main()) == (1, 0)
    finally:
        loop.finish()
