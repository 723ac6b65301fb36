"""Each field and parameter of the REST API works, is refused, or causes one warning."""

from __future__ import annotations

import json

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from logd import testing
from tests.support.quorum import wait_for
from tests.support.registry_http import Rest, record
from tests.support.schema_values import avro

RULE = {"name": "hide", "kind": "TRANSFORM", "type": "ENCRYPT", "mode": "WRITEREAD"}
RULES, LEVEL = {"domainRules": [RULE]}, {"compatibility": "FULL"}


@pytest.fixture(scope="module")
def node():
    with testing.serve(schema_registry=True) as node:
        yield node


@pytest.fixture
def rest(node):
    return Rest(node.schema_registry)


@pytest.mark.parametrize(
    ("request_line", "body", "code"),
    [
        ("POST /subjects/no/versions", record() | {"ruleSet": RULES}, "42205"),
        ("POST /subjects/no/versions", record() | {"ruleSet": {"encodingRules": [RULE]}}, "42205"),
        ("POST /subjects/no/versions", record() | {"schemaTagsToAdd": [{}]}, "42205"),
        ("POST /subjects/no", record() | {"ruleSet": RULES}, "42205"),
        ("POST /compatibility/subjects/no/versions", record() | {"ruleSet": RULES}, "42205"),
        ("PUT /config/no", LEVEL | {"defaultRuleSet": RULES}, "42205"),
        ("PUT /config", LEVEL | {"overrideRuleSet": RULES}, "42205"),
        ("PUT /config/no", LEVEL | {"alias": "other"}, "42205"),
        ("PUT /config/no", LEVEL | {"normalize": "often"}, "400"),
        ("PUT /mode/:.test:", {"mode": "READONLY"}, "42205"),
        ("DELETE /mode?recursive=true", None, "42205"),
        ("GET /subjects?deleted=yes", None, "400"),
        ("GET /subjects?limit=ten", None, "400"),
        ("GET /schemas/guids/none", None, "40403"),
    ],
)
def test_what_cannot_be_done_is_refused_and_changes_nothing(rest, request_line, body, code):
    assert rest(request_line, body) == code
    assert "no" not in rest("GET /subjects")
    assert rest("GET /config/no?defaultToGlobal=true") == {"compatibilityLevel": "BACKWARD"}


def test_what_is_harmless_is_taken_with_one_warning(node, rest):
    more = {"metadata": {"properties": {"owner": "ann"}}, "ruleSet": {"domainRules": []}}
    for _ in range(2):
        assert "id" in rest(
            "POST /subjects/warned/versions?odd=1&normalize=False", record("a-b") | more
        )
    rest("GET /subjects?last=1")
    wait_for("the last warning", lambda: "'last'" in node.log_path.read_text())
    log = node.log_path.read_text()
    assert [
        log.count(f"'{each}'") for each in ("metadata", "odd", "a-b", "ruleSet", "normalize")
    ] == [1, 1, 1, 0, 0]


def test_lists_are_filtered(rest):
    for subject in ("list-a", "list-b"):
        for kind in ("int", "long", "double"):
            rest(f"POST /subjects/{subject}/versions", {"schema": f'"{kind}"'})
    rest("DELETE /subjects/list-a/versions/3")
    rest("DELETE /subjects/list-b")
    for only in ("deletedOnly=true", "deleted=False&deleted_only=True"):
        assert rest(f"GET /subjects?subjectPrefix=list&{only}") == ["list-b"]
        assert rest(f"GET /subjects/list-a/versions?{only}") == [3]
    assert rest("GET /subjects/list-a/versions?deleted=true&deletedAsNegative=true") == [1, 2, -3]
    for query, expected in {
        "limit=-1": "a1 a2",
        "latestOnly=true": "a2",
        "deleted=true&offset=2&limit=2": "a3 b1",
        "ruleType=ENCRYPT": "",
    }.items():
        found = rest(f"GET /schemas?subjectPrefix=:*:list&{query}")
        assert " ".join(f"{it['subject'][-1]}{it['version']}" for it in found) == expected
    assert rest("GET /contexts") == ["."]
    highest = max(each["id"] for each in rest("GET /schemas?deleted=true"))
    assert rest("GET /schemas/ids/1?fetchMaxId=true")["maxId"] == highest


def test_a_schema_with_its_references_written_out_is_the_same_version(rest):
    whole, inner, references = "long", "long", []
    for name in ("a.Cents", "b.Money", "Bill"):
        body = {"schema": avro(name, x=inner, y=inner).text, "references": references}
        added = rest(f"POST /subjects/{name}/versions", body)
        whole = json.loads(avro(name, x=whole, y=inner).text)
        inner, references = name, [{"name": name, "subject": name, "version": 1}]
    resolved = rest(f"GET /schemas/ids/{added['id']}/schema?format=resolved")
    assert resolved["fields"] == whole["fields"]
    sent = {"schema": json.dumps(whole)}
    assert rest("POST /subjects/Bill", sent)["id"] == added["id"]
    assert rest("POST /subjects/Bill/versions", sent) == added
    assert rest("POST /subjects/Bill", {"schema": sent["schema"].replace("long", "int")}) == "40403"


def test_the_setting_normalize_joins_spellings_and_keeps_earlier_ids(rest):
    def register(**schema):
        body = {"schemaType": "JSON", "schema": json.dumps(schema)}
        return rest("POST /subjects/normal/versions", body)["id"]

    earlier = register(type="string", title="a")
    assert rest("PUT /config/normal", {"normalize": True}) == {"normalize": True}
    assert rest("GET /config/normal") == {"compatibilityLevel": "BACKWARD", "normalize": True}
    assert register(type="string", title="a") == earlier
    assert register(type="string", title="b") == register(title="b", type="string")
    rest("DELETE /config/normal")
    assert register(type="string", title="c") != register(title="c", type="string")


def test_a_flawed_schema_is_imported_found_and_evolved(rest):
    lax = {"schemaType": "JSON", "schema": '{"type": "string", "minLength": "one"}'}
    for number, body in ((501, lax), (502, record(a=None))):
        path = f"POST /subjects/flawed{number}"
        assert rest(f"{path}/versions", body) == "42201"
        rest(f"PUT /mode/flawed{number}", {"mode": "IMPORT"})
        rest(f"{path}/versions", body | {"id": number})
        rest(f"DELETE /mode/flawed{number}")
        assert rest(path, body)["id"] == rest(f"{path}/versions", body)["id"] == number
    assert rest(f"{path}/versions", record(a=None, b=None)) == "42201"
    assert rest(f"{path}/versions", record(a=None, b=""))["id"] == 503


def test_a_record_names_its_schema_in_a_header(node):
    context = SerializationContext("headed", MessageField.VALUE, [])
    settings, url = {"schema.id.serializer": header_schema_id_serializer}, node.schema_registry
    with SchemaRegistryClient({"url": url}) as one, SchemaRegistryClient({"url": url}) as two:
        data = AvroSerializer(one, record("h")["schema"], conf=settings)({"h": "hello"}, context)
        assert data == b"\x0ahello"
        assert AvroDeserializer(two)(data, context) == {"h": "hello"}
