"""Each route of the schema registry: without a login, without its right, and with that alone."""

from __future__ import annotations

import json
from asyncio import to_thread
from hashlib import md5
from uuid import UUID

from logd.model.access import Permission
from logd.registry.api import RegistryApi
from logd.registry.routes import ROUTES
from tests.support.logins import LOCAL, basic, node_at
from tests.support.registry_http import Rest, record
from tests.support.rights import rule

EVERYTHING = [rule("ALL topic *"), rule("ALL cluster")]
LOGIN, DESCRIBE = None, "DESCRIBE topic t"
FIRST, LEVEL, MODE = record("a"), {"compatibility": "FULL"}, {"mode": "IMPORT"}
GUID = UUID(md5(FIRST["schema"].replace(" ", "").encode()).hexdigest())
#: The request, its body and its right, in an order in which all succeed.
ROWS = [
    ("GET /", None, LOGIN),
    ("GET /schemas/types", None, LOGIN),
    ("GET /associations/resources/-/t", None, LOGIN),
    ("GET /subjects", None, LOGIN),
    ("GET /schemas", None, LOGIN),
    ("GET /contexts", None, LOGIN),
    ("GET /config", None, LOGIN),
    ("GET /mode", None, LOGIN),
    ("POST /subjects/t-value/versions", FIRST, "WRITE topic t"),
    ("POST /subjects/t-value/versions", record("a", b=""), "WRITE topic t"),
    ("GET /schemas/ids/1", None, DESCRIBE),
    (f"GET /schemas/guids/{GUID}", None, DESCRIBE),
    (f"GET /schemas/guids/{GUID}/ids", None, DESCRIBE),
    ("GET /schemas/ids/1/schema", None, DESCRIBE),
    ("GET /schemas/ids/1/versions", None, DESCRIBE),
    ("GET /schemas/ids/1/subjects", None, DESCRIBE),
    ("POST /subjects/t-value", FIRST, DESCRIBE),
    ("GET /subjects/t-value/versions", None, DESCRIBE),
    ("GET /subjects/t-value/versions/1", None, DESCRIBE),
    ("GET /subjects/t-value/versions/1/schema", None, DESCRIBE),
    ("GET /subjects/t-value/versions/1/referencedby", None, DESCRIBE),
    ("POST /compatibility/subjects/t-value/versions", FIRST, DESCRIBE),
    ("PUT /config/t-value", LEVEL, "ALTER_CONFIGS topic t"),
    ("PUT /config/t-value", {"normalize": True}, "ALTER_CONFIGS topic t"),
    ("GET /config/t-value", None, DESCRIBE),
    ("DELETE /config/t-value", None, "ALTER_CONFIGS topic t"),
    ("PUT /config", LEVEL, "ALTER_CONFIGS cluster"),
    ("DELETE /config", None, "ALTER_CONFIGS cluster"),
    ("PUT /mode/t-key", MODE, "ALTER cluster"),
    ("GET /mode/t-key", None, DESCRIBE),
    ("POST /subjects/t-key/versions", record("k") | {"id": 9}, "ALTER cluster"),
    ("DELETE /mode/t-key", None, "ALTER cluster"),
    ("DELETE /subjects/t-value/versions/2", None, "DELETE topic t"),
    ("DELETE /subjects/t-value", None, "DELETE topic t"),
    ("PUT /mode", {"mode": "READONLY"}, "ALTER cluster"),
]


def test_every_route_has_a_row():
    named = {RegistryApi(None).name_of(*request.split()) for request, _, _ in ROWS}
    assert named == {route.handler.__name__ for route in ROUTES}


async def test_a_route_needs_its_right_and_no_other(tmp_path):
    async with node_at(tmp_path, {"listeners.schema_registry": "127.0.0.1:0"}) as node:
        rest, security = Rest(node.config.listeners.schema_registry), node.services.security

        async def as_ann(rules, request, body):
            await security.change_acls(LOCAL, [], security.rules(LOCAL))
            await security.change_acls(LOCAL, rules)
            return await to_thread(rest.send, request, body, Authorization=basic())

        for request, body, right in ROWS:
            before = node.broker.image.schemas
            assert await to_thread(rest, request, body) == "401", request
            if right is not LOGIN:
                # An id that the caller may not read looks like one that does not exist.
                code = 40403 if "/schemas/" in request else 40301
                denied = [*EVERYTHING, rule(right, "ann", Permission.DENY)]
                if right == DESCRIBE:
                    denied = [rule("ALL topic other"), rule("ALL cluster")]
                assert (await as_ann(denied, request, body))[1]["error_code"] == code, request
            assert node.broker.image.schemas is before, request
            status, document = await as_ann([rule(right)] if right else [], request, body)
            assert status == 200, f"{request}: {json.dumps(document)}"
        assert await as_ann([rule(DESCRIBE)], "GET /subjects", None) == (200, ["t-key"])
        assert await as_ann([rule("ALL topic other")], "GET /subjects", None) == (200, [])
        assert await as_ann([rule("ALL topic other")], "GET /schemas", None) == (200, [])
