"""DescribeUserScramCredentials and AlterUserScramCredentials."""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import Final

from logd_wire.errors import InvalidRequestError, LogdError
from logd_wire.scram import verifier_of_salted

from logd.kafka.codec import Fields
from logd.kafka.commands import each_of, refusal, refusal_of
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code, message_of
from logd.metadata import SetUser
from logd.model.access import USERS_MAX, Credential, Mechanism, User, check_user_name
from logd.node.checks import check_count

_MECHANISMS: Final = {1: Mechanism.SHA_256, 2: Mechanism.SHA_512}
_NOT_FOUND: Final = refusal(Code.RESOURCE_NOT_FOUND, "the user has no such credential")
_TWICE: Final = refusal(Code.DUPLICATE_RESOURCE, "the request names it more than once")


async def describe(call: KafkaCall, request: Fields) -> Fields:
    asked = [each["name"] for each in request["users"] or ()]
    check_count("users", len(asked), USERS_MAX)
    try:
        everybody = call.edge.services.security.users(call.caller)
    except LogdError as error:
        # By user where possible: confluent-kafka 2.16 crashes on an error of the whole request.
        refused = [{"user": name, **refusal_of(error)} for name in dict.fromkeys(asked)]
        return {"error_message": None, "results": refused} if asked else refusal_of(error)
    users = {user.name: user for user in everybody if user.credentials}
    results = [
        {"user": name, **(_TWICE if times > 1 else _described(users.get(name)))}
        for name, times in Counter(asked or list(users)).items()
    ]
    return {"error_message": None, "results": results}


def _described(user: User | None) -> Fields:
    if user is None:
        return _NOT_FOUND
    infos = [
        {"mechanism": code, "iterations": credential.iterations}
        for code, mechanism in _MECHANISMS.items()
        if (credential := user.credential(mechanism))
    ]
    return {"error_message": None, "credential_infos": infos}


async def alter(call: KafkaCall, request: Fields) -> Fields:
    users: dict[str, Fields] = {}
    for kind in ("deletions", "upsertions"):
        for change in request[kind]:
            empty = {"user": change["name"], "deletions": [], "upsertions": []}
            users.setdefault(change["name"], empty)[kind].append(change)
    return {
        "results": await each_of(call, list(users.values()), ["user"], partial(_alter_user, call))
    }


async def _alter_user(call: KafkaCall, changes: Fields) -> Fields:
    """All changes of one user succeed or fail together."""
    name = changes["user"]
    codes = [each["mechanism"] for each in changes["deletions"] + changes["upsertions"]]
    if not set(codes) <= _MECHANISMS.keys():
        return refusal(Code.UNSUPPORTED_SASL_MECHANISM, f"use {' or '.join(Mechanism)}")
    if len(set(codes)) < len(codes):
        return _TWICE
    try:
        check_user_name(name)
        credentials = tuple(map(_credential, changes["upsertions"]))
    except InvalidRequestError as error:
        return refusal(Code.UNACCEPTABLE_CREDENTIAL, message_of(error))
    dropped = tuple(_MECHANISMS[each["mechanism"]] for each in changes["deletions"])
    if not all(_has_credential(call, name, each) for each in dropped):
        return _NOT_FOUND
    await call.edge.services.security.set_user(call.caller, SetUser(name, credentials, dropped))
    return {}


def _has_credential(call: KafkaCall, name: str, mechanism: Mechanism) -> bool:
    try:
        [user] = call.edge.services.security.users(call.caller, name)
    except InvalidRequestError:
        return False
    return user.credential(mechanism) is not None


def _credential(upsertion: Fields) -> Credential:
    mechanism, salted = _MECHANISMS[upsertion["mechanism"]], bytes(upsertion["salted_password"])
    if len(salted) != mechanism.key_bytes:
        raise InvalidRequestError(
            f"a salted password of {mechanism} has {mechanism.key_bytes} bytes, not {len(salted)}"
        )
    salt = bytes(upsertion["salt"])
    return Credential.of(verifier_of_salted(salted, mechanism, salt, upsertion["iterations"]))


APIS: Final = {
    "DescribeUserScramCredentials": Api(describe),
    "AlterUserScramCredentials": Api(alter),
}
