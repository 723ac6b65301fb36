"""What the handlers of admin requests share: each item succeeds or fails on its own."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence

from logd_wire.errors import LogdError

from logd.kafka.codec import Fields
from logd.kafka.edge import KafkaCall
from logd.kafka.errors import Code, code_of, is_transient, message_of
from logd.node.checks import check_count
from logd.node.limits import TOPICS_MAX
from logd.runtime.pacing import Pacer


def refusal(code: Code, message: str) -> Fields:
    return {"error_code": code, "error_message": message}


def refusal_of(error: LogdError) -> Fields:
    code = code_of(error)
    if is_transient(error) and code is not Code.REQUEST_TIMED_OUT:
        # After this code, admin clients refresh their metadata and retry.
        code = Code.NOT_CONTROLLER
    return refusal(code, message_of(error))


async def each_of(
    call: KafkaCall,
    items: Sequence[Fields],
    naming: Sequence[str],
    act: Callable[[Fields], Awaitable[Fields]],
) -> list[Fields]:
    """The result of `act` for each item, with the fields in `naming` that identify the item."""
    check_count("items", len(items), TOPICS_MAX)
    pacer = Pacer(call.edge.clock)
    keys = [tuple(item[name] for name in naming) async for item in pacer.each(items)]
    counts = Counter(keys)
    results = []
    outage: Fields = {}
    async for key, item in pacer.each(dict(zip(keys, items, strict=True)).items()):
        try:
            if counts[key] > 1:
                result = refusal(Code.INVALID_REQUEST, "the request names it more than once")
            else:
                result = outage or await act(item)
        except LogdError as error:
            result = refusal_of(error)
            if is_transient(error):
                # Every further item would wait for the controller just as long.
                outage = result
        results.append({**dict(zip(naming, key, strict=True)), "error_message": None, **result})
    return results
