"""Rules, settings and contexts of another registry, in the client and in an import."""

from __future__ import annotations

import json
from urllib.parse import unquote

import pytest
from logd_client.schemas import AvroSerializer, RegistryError, SchemaRegistry
from logd_wire.errors import ConfigError

from logd import testing
from logd.cli.actions.schema_import import import_registry
from tests.integration.schemas.test_rest_options import RULES
from tests.support.registry_http import record

PART = [{"name": "Part", "subject": "part", "version": 1}]
VERSIONS = {
    ":.eu:clash": {"id": 2, "schema": '"int"'},
    ":.eu:part": record("eu", name="Part") | {"id": 3},
    ":.eu:whole": {"id": 4, "schema": '["Part"]', "references": PART},
    "cards": record("card") | {"id": 1, "ruleSet": RULES},
    "part": record(name="Part") | {"id": 2, "metadata": {"properties": {"owner": "ann"}}},
}


@pytest.fixture
def source():
    config = {"compatibilityLevel": "FULL", "normalize": True, "defaultRuleSet": RULES}
    answers = {"/subjects": list(VERSIONS), "/config": config}
    for subject, held in VERSIONS.items():
        path = f"/subjects/{subject}/versions"
        answers[path] = [1]
        for each in (f"{path}/1", f"{path}/latest", f"/schemas/ids/{held['id']}"):
            answers[each] = held | {"subject": subject, "version": 1}

    def send(_method, target, _body):
        found = answers.get(unquote(target.partition("?")[0]))
        missing = {"error_code": 40408, "message": "not set"}
        return 200 if found else 404, json.dumps(found or missing).encode()

    registry = SchemaRegistry("http://127.0.0.1")
    registry._send = send
    return registry


def test_a_serializer_does_not_write_what_a_rule_would_encrypt(source):
    with pytest.raises(ConfigError, match="rule 'hide' of type 'ENCRYPT'"):
        AvroSerializer(source, "cards", use_latest=True).prepare()


def test_an_import_loses_nothing_in_silence(source):
    with testing.serve(schema_registry=True) as node:
        target = SchemaRegistry(node.schema_registry)
        with pytest.raises(RegistryError, match="ruleSet is not supported"):
            target.register("cards", source.get("cards").schema)
        done = import_registry(source, target, print)
        assert sorted(done.conflicts) == [(":.eu:clash", 1), ("cards", 1)]
        assert done.dropped == {"metadata": {"part"}, "defaultRuleSet": {""}}
        assert done.lacks_default_rules and "cards" not in target.subjects()
        assert target.by_id(4).references[0].subject == ":.eu:part"
        assert target.config() == {"compatibilityLevel": "FULL", "normalize": True}
        done = import_registry(source, target, print, drop_rules=True)
        assert (done.copied, done.dropped["ruleSet"]) == (1, {"cards"})
        assert not done.lacks_default_rules


@pytest.mark.parametrize(
    ("argument", "said"), [("password", "no username"), ("ca_file", "CA file")]
)
def test_an_argument_without_effect_is_refused(argument, said):
    with pytest.raises(ConfigError, match=said):
        SchemaRegistry("http://127.0.0.1", **{argument: "x"})
