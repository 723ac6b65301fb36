"""The frames of a worker's session, from and to their messages."""

from __future__ import annotations

from functools import cache
from itertools import compress
from typing import Any

from logd_proto.v1 import queue_pb2
from logd_wire.errors import InvalidRequestError
from logd_wire.flat import RawMessage
from logd_wire.joined import Outgoing, field_of

from logd.model.work import WorkAttach, WorkRequest, WorkResponse
from logd.runtime.by_type import Converter, Schema


@cache
def _converter(kind: type) -> Converter:
    return Schema({}, {}).converter(kind)


def _check_attach(request: queue_pb2.WorkRequest, *, is_first: bool) -> None:
    if request.HasField("attach") != is_first:
        raise InvalidRequestError(
            "a frame of Queue.Work " + ("lacks its attach" if is_first else "attaches again"),
            hint="the first frame of a stream or lane attaches, and no other",
        )


def first_frame(request: queue_pb2.WorkRequest) -> tuple[WorkAttach, WorkRequest]:
    """Raises InvalidRequestError."""
    _check_attach(request, is_first=True)
    return _converter(WorkAttach).read(request.attach), _converter(WorkRequest).read(request)


def later_frame(request: queue_pb2.WorkRequest) -> WorkRequest:
    """Raises InvalidRequestError."""
    _check_attach(request, is_first=False)
    frame: WorkRequest = _converter(WorkRequest).read(request)
    return frame


def joined_lane(number: int, response: WorkResponse) -> Outgoing:
    """A `WorkManyResponse` of one lane, whose records are copied once and not six times."""
    lane = queue_pb2.LaneResponse(lane=number, response=fields_of(response._replace(records=b"")))
    inner = field_of(queue_pb2.WorkResponse.RECORDS_FIELD_NUMBER, response.records)
    # A message that occurs twice is merged.
    records = field_of(lane.RESPONSE_FIELD_NUMBER, *inner)
    responses = queue_pb2.WorkManyResponse.RESPONSES_FIELD_NUMBER
    return RawMessage(b"".join(field_of(responses, lane.SerializeToString(), *records)))


def fields_of(response: WorkResponse) -> dict[str, Any]:
    """Those that are not empty."""
    fields = dict(compress(zip(response._fields, response, strict=True), response))
    if response.kin or response.refused:
        fields["kin"] = [each._asdict() for each in response.kin]
        fields["refused"] = [each._asdict() for each in response.refused]
    return fields
