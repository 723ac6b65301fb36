"""Both ends of a stream that carries calls for queues. It has a connection of its own."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final, TypeVar, cast, get_args

from logd_client._errors import from_proto
from logd_client._transport.api import Channel
from logd_proto.v1 import peer_pb2 as pb
from logd_wire import read_header
from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.model.room import Room
from logd.model.work import TIMEOUT_MS_MAX, TIMEOUT_MS_MIN, WorkResponse
from logd.rpc.api import ServerStream
from logd.rpc.errors import to_proto
from logd.rpc.peers.codec import RELAY
from logd.rpc.peers.parts import after_parts, is_large, parts_of
from logd.rpc.peers.values import decode_sender, encode_sender, malformed
from logd.runtime.by_type import OneOf, Schema, snake_case_names
from logd.runtime.peers import PeerIdentity
from logd.runtime.relay_frames import Append, Attach, Done, RelayAnswer, RelayCall, Say

Item = TypeVar("Item", bound=RelayCall | RelayAnswer)

#: A frame ends with the item that takes it beyond this estimate.
FRAME_BYTES: Final = MIB
_ITEM_BYTES: Final = 1_000


@cache
def _calls() -> OneOf[RelayCall]:
    return OneOf(Schema({}, {}), snake_case_names(get_args(RelayCall)))


@cache
def _answers() -> OneOf[RelayAnswer]:
    return OneOf(Schema({}, {}), {Done: "done", Room: "room", WorkResponse: "work"})


def _size(item: RelayCall | RelayAnswer) -> int:
    match item:
        case Append():
            return len(item.batch)
        case WorkResponse():
            return len(item.records) + 20 * (len(item.offsets) + len(item.lost))
        case Attach():
            return 40 * len(item.attach.held)
        case Say(frame):
            return 30 * (len(frame.settled) + len(frame.retried) + len(frame.failed))
        case _:
            return 0


def _batch(item: RelayCall | RelayAnswer) -> bytes:
    if isinstance(item, Append):
        return item.batch
    return item.records if isinstance(item, WorkResponse) else b""


def _with_batch(item: Item, batch: bytes) -> Item:
    if not isinstance(item, Append | WorkResponse):
        malformed("parts before a relayed item that has no batch")
    made = item._replace(batch=batch) if isinstance(item, Append) else item._replace(records=batch)
    return cast("Item", made)


def _frames(items: Sequence[tuple[int, Item]]) -> Iterator[Sequence[tuple[int, Item]]]:
    """An item with a large batch is alone in its frame."""
    start = size = 0
    for end, (_, item) in enumerate(items, 1):
        if is_large(_batch(item)) and start < end - 1:
            yield items[start : end - 1]
            start = end - 1
        size += _ITEM_BYTES + _size(item)
        if size > FRAME_BYTES or end == len(items):
            yield items[start:end]
            start, size = end, 0


class PeerRelayStream:
    """Implements `RelayStream`; the channel is closed with it."""

    def __init__(self, sender: PeerIdentity, channel: Channel) -> None:
        self._introduction: pb.PeerSender | None = encode_sender(sender)
        self._channel = channel
        self._stream = channel.stream(RELAY)

    async def write(self, calls: Sequence[tuple[int, RelayCall]]) -> None:
        for some in _frames(calls):
            frame = pb.RelayRequest()
            for number, whole in some:
                call = whole
                if is_large(_batch(whole)):
                    for part in parts_of(_batch(whole)):
                        await self._write(pb.RelayRequest(part=part))
                    call = _with_batch(whole, b"")
                _calls().write(frame.calls.add(number=number), call)
            await self._write(frame)

    async def _write(self, frame: pb.RelayRequest) -> None:
        if self._introduction is not None:
            frame.sender.CopyFrom(self._introduction)
            self._introduction = None
        await self._stream.write(frame)

    async def read(self) -> Sequence[tuple[int, RelayAnswer]] | None:
        frame, large = await after_parts(await self._stream.read(), self._stream.read)
        if frame is None:
            return None
        assert isinstance(frame, pb.RelayResponse)
        return [(each.number, _answer(each, large)) for each in frame.answers]

    async def close(self) -> None:
        self._stream.cancel()
        await self._channel.close()


class PeerRelaySource:
    """Implements `RelaySource` over the node's end of a stream, whose first frame is read."""

    def __init__(self, stream: ServerStream, first: pb.RelayRequest) -> None:
        if not first.HasField("sender"):
            malformed("a stream that does not say who speaks")
        self.sender = decode_sender(first.sender)
        # A malformed frame is refused before its sender is looked at.
        _calls_in(first)
        self._stream = stream
        self._first = [first]

    async def read(self) -> Sequence[tuple[int, RelayCall]] | None:
        first = self._first.pop() if self._first else await self._stream.read()
        frame, large = await after_parts(first, self._stream.read)
        if frame is None:
            return None
        assert isinstance(frame, pb.RelayRequest)
        calls = _calls_in(frame)
        return [(number, _with_batch(call, large)) for number, call in calls] if large else calls

    async def write(self, answers: Sequence[tuple[int, RelayAnswer]]) -> None:
        for some in _frames(answers):
            frame = pb.RelayResponse()
            for number, answer in some:
                if isinstance(answer, LogdError):
                    frame.answers.add(number=number, error=to_proto(answer))
                elif isinstance(answer, WorkResponse) and is_large(answer.records):
                    for part in parts_of(answer.records):
                        await self._stream.write(pb.RelayResponse(part=part))
                    _answers().write(frame.answers.add(number=number), answer._replace(records=b""))
                else:
                    _answers().write(frame.answers.add(number=number), answer)
            await self._stream.write(frame)


def _calls_in(frame: pb.RelayRequest) -> list[tuple[int, RelayCall]]:
    if len(frame.calls) > FRAME_BYTES // _ITEM_BYTES + 1:
        malformed(f"{len(frame.calls)} relayed calls in one frame")
    return [(each.number, _call(each)) for each in frame.calls]


def _call(message: pb.RelayCall) -> RelayCall:
    call = _calls().read(message)
    if call is None:
        malformed("a relayed call of no kind that this version knows")
    if isinstance(call, Attach):
        attach = call.attach
        if attach.session < 1 or not TIMEOUT_MS_MIN <= attach.timeout_ms <= TIMEOUT_MS_MAX:
            malformed("a relayed attach without a session, or with a timeout out of range")
    if isinstance(call, Attach | Say):
        frame = call.first if isinstance(call, Attach) else call.frame
        if frame.results or frame.progress:
            malformed("a relayed frame with results or progress")
    return call


def _answer(message: pb.RelayAnswer, large: bytes) -> RelayAnswer:
    answer = _answers().read(message)
    if large and isinstance(answer, WorkResponse):
        answer = answer._replace(records=large)
    if isinstance(answer, WorkResponse) and (count := len(answer.offsets)):
        tries = len(answer.failures), len(answer.losses)
        if read_header(answer.records).records_count != count or tries not in (
            (0, 0),
            (count, count),
        ):
            malformed("relayed jobs whose columns differ in length")
    return answer or from_proto(message.error)
