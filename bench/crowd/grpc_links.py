"""A Produce stream of logd's gRPC port on a raw socket, opened as logd's own client opens it."""

from __future__ import annotations

from logd_proto.v1.log_pb2 import ProduceRequest, ProduceResponse
from logd_wire.http2 import frames
from logd_wire.http2.frames import HEAD, SETTING, UINT31_MAX, frame

from bench.crowd.kafka_links import NO_PRODUCER, Batches
from bench.crowd.load import WINDOW, Crowd, Place, Values, Writer

_STREAM = 1
_PREFIX_BYTES = 5
_SETTINGS = SETTING.pack(frames.OWN_CLIENT, 1) + SETTING.pack(
    frames.INITIAL_WINDOW_SIZE, UINT31_MAX
)
_HEADERS = {
    ":method": "POST",
    ":scheme": "http",
    ":path": "/logd.v1.Log/Produce",
    ":authority": "logd",
    "content-type": "application/grpc",
    "te": "trailers",
}
_OPENING = (
    frames.PREFACE
    + frame(frames.SETTINGS, 0, 0, _SETTINGS)
    + frame(frames.WINDOW_UPDATE, 0, 0, (UINT31_MAX - frames.DEFAULT_WINDOW).to_bytes(4))
    + frames.header_frames(_STREAM, frames.NO_HEADER_TABLE + frames.header_block(_HEADERS.items()))
)


class GrpcWriter(Writer):
    """Sends one batch in each message, within the node's windows."""

    def __init__(
        self,
        crowd: Crowd,
        place: Place,
        values: Values,
        window: int = WINDOW,
        producer: tuple[int, int] = NO_PRODUCER,
    ) -> None:
        super().__init__(crowd, place.address, window)
        self._batches = Batches(place, values, len(crowd.writers))
        self._batches.producer = producer
        self._request = ProduceRequest()
        self._batch = self._request.batches.add(
            topic_id=bytes.fromhex(place.topic_id), leader_epoch=-1, acks=-1
        )
        #: What may be sent on the connection, and on the stream.
        self._room = [frames.DEFAULT_WINDOW, frames.DEFAULT_WINDOW]
        self._outgoing, self._incoming = bytearray(), b""
        self.send(_OPENING)

    def request(self, number: int, due: float) -> bytes:
        batch = self._batch
        batch.id = number
        batch.partition, batch.records = self._batches.make(number, due)
        message = self._request.SerializeToString()
        self._outgoing += len(message).to_bytes(_PREFIX_BYTES) + message
        return self._data_frames()

    def _data_frames(self) -> bytes:
        found, outgoing, room = b"", self._outgoing, self._room
        while (size := min(len(outgoing), frames.DEFAULT_FRAME_BYTES, *room)) > 0:
            found += HEAD.pack(size << 8 | frames.DATA, 0, _STREAM) + outgoing[:size]
            del outgoing[:size]
            room[0] -= size
            room[1] -= size
        return found

    def parse(self, data: bytes, now: float) -> int:
        at = 0
        while at + HEAD.size <= len(data):
            word, flags, stream = HEAD.unpack_from(data, at)
            if (end := at + HEAD.size + (word >> 8)) > len(data):
                break
            if word & 0xFF == frames.DATA:
                self._on_data(data[at + HEAD.size : end], now)
            else:
                self._on_frame(word & 0xFF, flags, stream, data[at + HEAD.size : end])
            at = end
        if self._outgoing:
            self.send(self._data_frames())
        if self.held:
            self.send_held()
        return at

    def _on_data(self, content: bytes, now: float) -> None:
        data = self._incoming + content
        while len(data) >= (end := _PREFIX_BYTES + int.from_bytes(data[1:_PREFIX_BYTES])):
            for result in ProduceResponse.FromString(data[_PREFIX_BYTES:end]).results:
                self.answered(result.id, now, str(result.error) if result.HasField("error") else "")
            data = data[end:]
        self._incoming = data

    def _on_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == frames.WINDOW_UPDATE:
            self._room[stream] += int.from_bytes(payload)
        elif kind == frames.SETTINGS and not flags:
            initial = dict(SETTING.iter_unpack(payload)).get(frames.INITIAL_WINDOW_SIZE)
            self._room[_STREAM] += initial - frames.DEFAULT_WINDOW if initial else 0
            self.send(frame(kind, frames.ACK, 0))
            self.is_ready = True
        elif kind == frames.PING and not flags:
            self.send(frame(kind, frames.ACK, 0, payload))
        elif kind in (frames.RST_STREAM, frames.GOAWAY) or (stream and flags & frames.END_STREAM):
            self.lose(f"the stream has ended: {payload[-120:]!r}")
