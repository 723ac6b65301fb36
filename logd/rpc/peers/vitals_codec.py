"""The vitals in a heartbeat ⇄ protobuf."""

from __future__ import annotations

from typing import Final

from logd_proto.v1 import peer_pb2 as pb

from logd.model.vitals import WITNESSES, Vitals
from logd.rpc.peers import values
from logd.runtime.by_type import Schema

_VITALS: Final = Schema({int: values.number}, {}).converter(Vitals)


def encode_vitals(vitals: Vitals) -> pb.NodeVitals:
    message = pb.NodeVitals()
    _VITALS.write(message, vitals)
    return message


def decode_vitals(message: pb.NodeVitals) -> Vitals:
    """Return the vitals; raises InvalidRequestError for malformed ones."""
    values.count_at_most("links in a heartbeat", len(message.links), WITNESSES)
    vitals: Vitals = _VITALS.read(message)
    return vitals
