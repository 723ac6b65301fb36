"""The routes and errors of the REST API, on a real node."""

from __future__ import annotations

import base64
import json
import socket
import urllib.request

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from logd_client import Admin
from logd_wire.errors import InvalidRequestError

from logd import testing
from logd.registry.requests import BODY_BYTES_MAX
from tests.support.registry_http import JSON, Rest, record


@pytest.fixture(scope="module")
def node():
    with testing.serve(schema_registry=True) as node:
        yield node


@pytest.fixture
def rest(node):
    return Rest(node.schema_registry)


def test_a_subject_evolves(rest):
    first, second = record("a"), record("a", b="")
    one = rest("POST /subjects/evolve-value/versions?unknown=1", first | {"ruleSet": {}})["id"]
    assert rest.headers["Content-Type"] == JSON
    assert rest("POST /subjects/evolve-value/versions", first)["id"] == one
    two = rest("POST /subjects/evolve-value/versions/", second)["id"]
    assert rest("GET /subjects/evolve-value/versions") == [1, 2]
    assert rest("GET /subjects?subjectPrefix=evolve") == ["evolve-value"]
    for version in ("2", "latest", "-1"):
        found = rest(f"GET /subjects/evolve-value/versions/{version}")
        assert (found["subject"], found["version"], found["id"]) == ("evolve-value", 2, two)
    assert rest("POST /subjects/evolve-value", first)["version"] == 1
    assert rest("POST /subjects/evolve-value", record("other")) == "40403"
    wanted = json.loads(first["schema"])
    assert json.loads(rest(f"GET /schemas/ids/{one}")["schema"]) == wanted
    assert rest(f"GET /schemas/ids/{one}/schema") == wanted
    assert rest("GET /subjects/evolve-value/versions/1/schema") == wanted
    assert rest(f"GET /schemas/ids/{two}/versions") == [{"subject": "evolve-value", "version": 2}]
    assert rest(f"GET /schemas/ids/{two}/subjects") == ["evolve-value"]


def test_an_incompatible_schema_is_refused_until_the_level_allows_it(rest):
    rest("POST /subjects/strict/versions", record("s"))
    breaking = record("s", "added")
    status, refusal = rest.send("POST /subjects/strict/versions", breaking)
    assert (status, refusal["error_code"]) == (409, 409)
    assert "incompatible with an earlier schema" in refusal["message"]
    for versions in ("versions", "versions/latest", "versions/1"):
        verdict = rest(f"POST /compatibility/subjects/strict/{versions}?verbose=true", breaking)
        assert verdict["is_compatible"] is False
        assert "added" in verdict["messages"][0]
    assert rest("GET /config") == {"compatibilityLevel": "BACKWARD"}
    assert rest("GET /config/strict") == "40408"
    assert rest("GET /config/strict?defaultToGlobal=true") == {"compatibilityLevel": "BACKWARD"}
    assert rest("PUT /config/strict", {"compatibility": "none"}) == {"compatibility": "NONE"}
    assert rest("POST /compatibility/subjects/strict/versions", breaking)["is_compatible"] is True
    assert "id" in rest("POST /subjects/strict/versions", breaking)
    assert rest("DELETE /config/strict")["compatibilityLevel"] == "NONE"
    assert rest("GET /config/strict") == "40408"


def test_a_soft_delete_comes_before_a_permanent_one(rest):
    gone = rest("POST /subjects/gone/versions", record("g"))["id"]
    rest("POST /subjects/gone/versions", record("g", h=""))
    assert rest("DELETE /subjects/gone/versions/1?permanent=true") == "40407"
    assert rest("DELETE /subjects/gone/versions/1") == 1
    assert rest("DELETE /subjects/gone/versions/1") == "40406"
    assert rest("GET /subjects/gone/versions/1") == "40402"
    assert rest("GET /subjects/gone/versions/1?deleted=true")["id"] == gone
    assert "schema" in rest(f"GET /schemas/ids/{gone}")
    assert rest("DELETE /subjects/gone?permanent=true") == "40405"
    assert rest("DELETE /subjects/gone") == [2]
    assert rest("DELETE /subjects/gone") == "40404"
    assert "gone" not in rest("GET /subjects")
    assert "gone" in rest("GET /subjects?deleted=True")
    assert rest("DELETE /subjects/gone?permanent=true") == [1, 2]
    assert rest("GET /subjects/gone/versions?deleted=true") == "40401"


def test_the_import_mode_keeps_id_and_version(rest):
    moved = record("moved") | {"id": 70_000, "version": 4}
    assert rest("POST /subjects/moved/versions", moved) == "42205"
    assert rest("PUT /mode/moved", {"mode": "IMPORT"}) == {"mode": "IMPORT"}
    assert rest("POST /subjects/moved/versions", moved)["id"] == 70_000
    assert rest("GET /subjects/moved/versions") == [4]
    assert rest("GET /mode/moved") == rest("DELETE /mode/moved") == {"mode": "IMPORT"}
    assert rest("GET /mode") == {"mode": "READWRITE"}


def test_protobuf_is_given_as_text_or_descriptor_and_imports_a_subject_with_a_slash(rest):
    money = {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message Money {}'}
    status, answer = rest.send("POST /subjects/shop%2Fmoney.proto/versions", money)
    assert status == 200, answer
    references = [{"name": "shop/money.proto", "subject": "shop/money.proto", "version": 1}]
    text = 'syntax = "proto3"; import "shop/money.proto"; message Bill { Money sum = 1; }'
    bill = money | {"schema": text, "references": references}
    number = rest("POST /subjects/bill/versions", bill)["id"]
    found = rest(f"GET /schemas/ids/{number}")
    assert (found["schemaType"], found["references"]) == ("PROTOBUF", references)
    assert "message Bill" in found["schema"]
    for path in (f"/schemas/ids/{number}", "/subjects/bill/versions/1"):
        encoded = rest(f"GET {path}?format=serialized")["schema"]
        descriptor = FileDescriptorProto.FromString(base64.b64decode(encoded))
        assert descriptor.message_type[0].name == "Bill"
    assert rest("POST /subjects/bill", bill | {"schema": encoded})["id"] == number
    assert rest("GET /subjects/shop%2Fmoney.proto/versions/1/referencedby") == [number]
    assert rest("DELETE /subjects/shop%2Fmoney.proto") == "42206"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be", "utf-16-le"])
def test_a_body_in_another_encoding_registers_the_same_schema(rest, encoding):
    body = {"schema": '{"type": "fixed", "name": "F", "size": 1, "doc": "Größe"}'}
    data = json.dumps(body, ensure_ascii=False).encode(encoding)
    path = "POST /subjects/encoded/versions"
    assert rest(path, data)["id"] == rest(path, body)["id"]


REGISTER = "POST /subjects/bad/versions"
REFUSALS = {
    "no route": ("GET /nothing", None, "404"),
    "no association": ("GET /associations/resources/-/orders", None, []),
    "wrong method": ("PUT /subjects", {}, "405"),
    "no subject": ("GET /subjects/bad/versions/1", None, "40401"),
    "no id": ("GET /schemas/ids/999999", None, "40403"),
    "huge id": ("GET /schemas/ids/" + "9" * 5000, None, "40403"),
    "version 0": ("GET /subjects/bad/versions/0", None, "42202"),
    "subject in Latin-1": ("GET /subjects/%FF/versions", None, "42208"),
    "level": ("PUT /config", {"compatibility": ["FULL"]}, "42203"),
    "mode": ("PUT /mode", {"mode": "SOMETIMES"}, "42204"),
    "no schema": (REGISTER, {}, "42201"),
    "schema as object": (REGISTER, {"schema": {"type": "int"}}, "42201"),
    "half a surrogate pair": (REGISTER, {"schema": '"\ud800"'}, "42201"),
    "type": (REGISTER, record() | {"schemaType": "XML"}, "42201"),
    "reference": (REGISTER, record() | {"references": [{"name": "x"}]}, "42201"),
    "id": (REGISTER, record() | {"id": 2**40}, "42201"),
    "not JSON": (REGISTER, b"{", "400"),
    "not UTF-8": (REGISTER, b'{"schema": "\xff"}', "400"),
    "a list": (REGISTER, b"[]", "400"),
    "deep": (REGISTER, b"[" * 9_000, "400"),
    "many values": (REGISTER, record() | {"metadata": [[]] * 100_000}, "400"),
    "long number": (REGISTER, b'{"id": ' + b"9" * 1_000_000 + b"}", "400"),
    "large": (REGISTER, bytes(8 * BODY_BYTES_MAX), "413"),
    "large in chunks": (REGISTER, [bytes(BODY_BYTES_MAX)] * 4, "413"),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_a_bad_request_gets_its_error(rest, case):
    request, body, expected = REFUSALS[case]
    assert rest(request, body) == expected


def test_a_body_comes_in_chunks_or_after_100_continue(rest):
    body = json.dumps(record("chunked") | {"padding": ",[" * 100_000}).encode()
    number = rest("POST /subjects/chunked/versions", [body[:9], body[9:]])["id"]
    head = "POST /subjects/chunked HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
    host, port = rest.address.split(":")
    with socket.create_connection((host, int(port)), 60) as client, client.makefile("rb") as lines:
        client.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n".encode())
        assert lines.readline() + lines.readline() == b"HTTP/1.1 100 Continue\r\n\r\n"
        client.sendall(body + f"{head}Content-Length: {BODY_BYTES_MAX + 1}\r\n\r\n".encode())
        client.shutdown(socket.SHUT_WR)
        found, refused = lines.read().split(b"HTTP/1.1 ")[1:]
    assert json.loads(found.partition(b"\r\n\r\n")[2])["id"] == number
    assert refused.startswith(b"413")


def test_large_bodies_give_their_places_back(rest):
    padded = {"compatibility": "?", "padding": " " * 40_000}
    assert {rest("PUT /config", padded) for _ in range(40)} == {"42203"}


def test_a_web_page_neither_changes_nor_reads(rest):
    path = "POST /subjects/page/versions"
    assert rest(path, record(), Origin="http://page.example") == "403"
    for form in ("text/plain", "application/x-www-form-urlencoded", "text/plain; x=+json"):
        assert rest(path, record(), Content_Type=form) == "415"
    for host in ("page.example", "localhost.example:8081"):
        assert rest("GET /subjects", Host=host) == "403"
    for host in ("localhost:8081", "[::1]:8081", "host.docker.internal:8081"):
        assert "page" not in rest("GET /subjects", Host=host)
    assert "id" in rest(path, record(), Content_Type="application/json; charset=utf-8")


def test_grpc_carries_the_same_requests(node, rest):
    with Admin(node.grpc) as admin:
        body = json.dumps(record("carried")).encode()
        status, answer = admin.ask_registry("POST", "/subjects/carried/versions", body)
        assert status == 200
        assert json.loads(answer)["id"] == rest("GET /subjects/carried/versions/1")["id"]
        assert admin.ask_registry("DELETE", "/subjects/carried") == (200, b"[1]")
        assert admin.ask_registry("GET", "/subjects/carried/versions")[0] == 404
        with pytest.raises(InvalidRequestError, match="too large"):
            admin.ask_registry("POST", "/subjects/x", bytes(BODY_BYTES_MAX))


def test_requests_are_counted_by_route(node, rest):
    assert rest("GET /schemas/types") == ["AVRO", "JSON", "PROTOBUF"]
    rest("GET /subjects/uncounted/versions")
    with urllib.request.urlopen(f"http://{node.admin}/metrics") as response:
        metrics = response.read().decode()
    assert 'logd_requests_total{api="registry.list_types",code="NONE"}' in metrics
    assert 'logd_requests_total{api="registry.list_versions",code="40401"}' in metrics
    assert f"the schema registry is at {node.schema_registry}" in node.log_path.read_text()
