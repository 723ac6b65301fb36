"""Sends a record through a node's producers, below the checks of its services."""

import asyncio

from logd.runtime.messages.producer import Parcel


class _Awaited(Parcel):
    def sent(self, queue_id, start, end, error):
        self.result.set_result(error)


def send_record(messages, queue, record, sender):
    """Returns a future of the error, which is None once the record is committed."""
    parcel = _Awaited([sender], [record])
    parcel.result = asyncio.get_running_loop().create_future()
    messages.send([queue.queue_id], parcel)
    return parcel.result
