"""The table of served APIs. ApiVersions advertises exactly these, because clients act on it."""

from __future__ import annotations

from functools import cache
from typing import Final

from logd.kafka import (
    acls,
    configs,
    fetch,
    groups,
    log_offsets,
    login,
    metadata,
    produce,
    quorum,
    quotas,
    replicas,
    topics,
    users,
)
from logd.kafka.codec import Codec, Fields, with_encoded
from logd.kafka.edge import AnyApi, Api, KafkaCall
from logd.kafka.errors import Code
from logd.kafka.schema import SCHEMAS
from logd.kafka.transactions import admin, producer

_SOFTWARE_CHARACTERS_MAX: Final = 64
#: Java 4 and franz-go use V2 of transactions only where the feature says so. Tools look for the
#: other one.
_LEVELS: Final = {"share.version": 1, "transaction.version": 2}
_FEATURES: Final[Fields] = {
    "supported_features": [
        {"name": name, "min_version": 1, "max_version": level} for name, level in _LEVELS.items()
    ],
    "finalized_features_epoch": 1,
    "finalized_features": [
        {"name": name, "min_version_level": level, "max_version_level": level}
        for name, level in _LEVELS.items()
    ],
}


async def api_versions(call: KafkaCall, request: Fields) -> Fields:
    call.session.software = request["client_software_name"][:_SOFTWARE_CHARACTERS_MAX]
    call.session.software_version = request["client_software_version"][:_SOFTWARE_CHARACTERS_MAX]
    is_served = call.version in SCHEMAS["ApiVersions"].versions
    call.session.draw_number()
    return _FEATURES | {
        "error_code": Code.NONE if is_served else Code.UNSUPPORTED_VERSION,
        "api_keys": (len(APIS), [_api_keys(call.version if is_served else 0)]),
    }


@cache
def _api_keys(version: int) -> bytes:
    own = SCHEMAS["ApiVersions"]
    codec = Codec(own.sides["response"].named("api_keys").element, version, version in own.flexible)
    keys = [
        {
            "api_key": schema.key,
            # librdkafka 2.0 compresses only if the broker lists Produce 0 (KAFKA-18659).
            "min_version": 0 if schema.name == "Produce" else schema.versions[0],
            "max_version": schema.versions[-1],
        }
        for schema in sorted((SCHEMAS[name] for name in APIS), key=lambda each: each.key)
    ]
    return b"".join(map(codec.encode, keys))


APIS: Final[dict[str, AnyApi]] = {
    "ApiVersions": Api(api_versions, codec_of=with_encoded("api_keys")),
    **login.APIS,
    **metadata.APIS,
    **log_offsets.APIS,
    **topics.APIS,
    **configs.APIS,
    **replicas.APIS,
    **quorum.APIS,
    **acls.APIS,
    **users.APIS,
    **quotas.APIS,
    **produce.APIS,
    **fetch.APIS,
    **groups.APIS,
    **producer.APIS,
    **admin.APIS,
}
