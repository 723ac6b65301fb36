"""Malformed requests about users, rules and the mode. Each is answered with INVALID_REQUEST."""

from __future__ import annotations

from logd_proto.v1 import access_pb2 as pb
from logd_wire.errors import ErrorCode

ACCESS = "/logd.v1.Access/"
ACCESS_UNARY = {
    ACCESS + method.name: getattr(pb, method.input_type.name)
    for method in pb.DESCRIPTOR.services_by_name["Access"].methods
}
_TEXTS = (" ", "a" * 250, "a\0b", "a\r\nb", "a\u202eb", "\x1b[31m", "a" * 500_000)
_RULE = {"principal": "User:ann", "operation": "READ", "resource": "TOPIC", "name": "t"}
_KEYS = dict.fromkeys(("salt", "stored_key", "server_key"), bytes(32))
_CREDENTIAL = {"mechanism": "SCRAM-SHA-256", "iterations": 4_096, **_KEYS}


def faulty_access():
    """Name, method, request, and the code of the answer."""
    for number, (method, fields) in enumerate((*_texts(), *_users(), *_changes())):
        request = ACCESS_UNARY[ACCESS + method](**fields)
        yield f"{number} {fields!a:.120}", ACCESS + method, request, ErrorCode.INVALID_REQUEST


def _texts():
    for text in _TEXTS:
        for method in ("ListUsers", "SetUser", "DefineUser", "RemoveUser"):
            yield method, {"name": text}
        yield "SetMode", {"mode": text}
        yield "SetUser", {"name": "ann", "credentials": [_CREDENTIAL | {"mechanism": text}]}
        for field, value in (*((each, text) for each in _RULE), ("principal", f"User:{text}")):
            # The name of an AMQP queue has up to 255 bytes.
            longer = value + "a" * 6 if (field, len(value)) == ("name", 250) else value
            yield "CheckAccess", _RULE | {field: longer}
            yield "ChangeAcls", {"added": [_RULE | {field: value}]}
        for field in ("pattern", "permission"):
            yield "ChangeAcls", {"removed": [_RULE | {field: text}]}


def _users():
    for name in ("", "*", "ANONYMOUS", "a:b"):
        yield "SetUser", {"name": name, "credentials": [_CREDENTIAL]}
    for fault in (
        *({"iterations": count} for count in (-1, 0, 4_095, 2**31 - 1)),
        *({key: bytes(size)} for key in _KEYS for size in (0, 257)),
    ):
        yield "SetUser", {"name": "ann", "credentials": [_CREDENTIAL | fault]}
    for count in (2, 1_000):
        yield "SetUser", {"name": "ann", "credentials": [_CREDENTIAL] * count}
    for keep_old_ms in (-1, 2**63 - 1):
        yield "SetUser", {"name": "ann", "keep_old_ms": keep_old_ms}


def _changes():
    for fault in (
        {"sets_password": True, "password_hash": bytes(35)},
        {"sets_tags": True, "tags": ["a\nb"]},
        {"permissions": [{"vhost": ""}]},
        {"permissions": [{"vhost": "/", "read": "("}]},
        {"permissions": [{"vhost": "/", "exchange": "x", "configure": "a"}]},
        {"permissions": [{"vhost": "/"}] * 2_001},
    ):
        yield "DefineUser", {"name": "ann", **fault}
    for fault in ({"name": ""}, {"default_queue_type": "stream"}, {"description": "a" * 5_000}):
        yield "SetVhost", {"vhost": {"name": "shop"} | fault}
    yield "ChangeAcls", {"added": [_RULE], "removed": [_RULE]}
    yield "ChangeAcls", {"added": [_RULE] * 401}
    for fault in ({"principal": "Node:1"}, {"resource": "CLUSTER"}, {"name": ""}):
        yield "ChangeAcls", {"added": [_RULE | fault]}
    for request_id in (b"short", bytes(16), bytes(5_000)):
        yield "SetUser", {"name": "ann", "request_id": request_id}
        yield "ChangeAcls", {"added": [_RULE], "request_id": request_id}
        yield "SetMode", {"mode": "report", "request_id": request_id}
