"""`logd schema`, `logd consume --decode` and `logd produce --schema`."""

from __future__ import annotations

import codecs
import json

import pytest
from logd_client import Producer

from logd.model.schemas import SCHEMA_BYTES_MAX

ID, NOTE = {"name": "id", "type": "long"}, {"name": "note", "type": "string", "default": "für"}
PROTO = """syntax = "proto3";
message First { string a = 1; }
message Order { int32 id = 1; string note = 2; }
"""
JSON_SCHEMA = '{"type": "object", "properties": {"id": {"type": "integer"}}}'


def avro(*fields, name="Order"):
    return json.dumps(
        {"type": "record", "name": name, "fields": fields}, indent=2, ensure_ascii=False
    )


def add(node, subject, text, *options, kind="avro"):
    arguments = ("schema", "add", subject, "-", "--type", kind, *options)
    return int(node.out(*arguments, stdin=text.encode()))


def document(node, *arguments):
    return json.loads(node.out(*arguments, "-F", "json"))


def lines_of(out):
    return [json.loads(line) for line in out.splitlines()]


def topic_with(node, topic, *records):
    node.out("topic", "create", topic, "-p", "1")
    with Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
        for key, value in records:
            producer.send(topic, value, key=key)


def test_a_subject_from_its_first_version_to_its_removal(node):
    first, second = (add(node, "life", avro(*each, name="Life")) for each in ([ID], [ID, NOTE]))
    assert add(node, "life", avro(ID, name="Life")) == first != second
    assert f"life\t2\t{second}\tAVRO\n".encode() in node.out("schema", "list")
    assert json.loads(node.out("schema", "get", "life"))["fields"] == [ID, NOTE]
    assert document(node, "schema", "get", "life", "--version", "1")["id"] == first
    assert document(node, "schema", "delete", "life", "--version", "2")["versions"] == [2]
    listed = document(node, "schema", "list", "life", "--deleted")
    assert [(each["id"], each["deleted"]) for each in listed] == [(first, False), (second, True)]
    assert json.loads(node.out("schema", "get", "--id", str(second)))["fields"] == [ID, NOTE]
    assert document(node, "schema", "delete", "life", "--permanent")["versions"] == [1, 2]
    for gone in (["get", "life"], ["get", "--id", str(first)], ["delete", "life"]):
        assert node.run("schema", *gone).returncode == 4


def test_a_check_names_the_field_and_follows_the_level(node, tmp_path):
    (file := tmp_path / "order.avsc").write_text(avro(ID, {"name": "total", "type": "int"}))
    check = ("schema", "check", "checked", str(file))
    assert node.out(*check) == b""
    add(node, "checked", avro(ID))
    refused = node.run(*check)
    assert refused.returncode == 1 and b"BACKWARD" in refused.stderr
    assert b"total" in refused.stdout and b"default" in refused.stdout
    assert json.loads(node.run(*check, "-F", "json").stdout)["compatible"] is False
    refused = node.run("schema", "add", "checked", str(file))
    assert refused.returncode == 1 and b"total" in refused.stderr
    assert node.out("schema", "compatibility", "checked", "--set", "forward") == b"FORWARD\n"
    assert node.out(*check) == b""
    assert node.out("schema", "compatibility", "checked", "--unset") == b"BACKWARD\n"
    assert len(document(node, "schema", "list", "checked")) == 1
    file.write_text(avro({"name": "total", "type": "nothing"}))
    assert node.run("schema", "check", "not-yet", str(file)).returncode == 1


def test_a_reference_names_a_version_or_takes_the_latest(node):
    for fields in ([ID], [ID, NOTE]):
        add(node, "part", avro(*fields, name="Part"))
    for subject, place, version in (("whole-a", "part:1", 1), ("whole-b", "part", 2)):
        add(node, subject, avro({"name": "part", "type": "Part"}), "-r", f"Part={place}")
        found = document(node, "schema", "get", subject)["references"]
        assert found == [{"name": "Part", "subject": "part", "version": version}]


@pytest.mark.parametrize(
    ("suffix", "text"),
    [("avsc", avro(ID, NOTE)), ("proto", PROTO), ("json", JSON_SCHEMA)],
    ids=["avro", "protobuf", "json"],
)
def test_files_from_windows_register_as_the_clean_one(node, tmp_path, suffix, text):
    file, ids, crlf = tmp_path / f"order.{suffix}", set(), text.replace("\n", "\r\n")
    for data in (
        crlf.encode("utf-16"),
        text.encode(),
        crlf.encode("utf-8-sig"),
        codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    ):
        file.write_bytes(data)
        ids.add(node.out("schema", "add", f"saved-{suffix}", str(file)))
    assert len(ids) == 1
    assert b"\r" not in node.out("schema", "get", f"saved-{suffix}")


@pytest.mark.parametrize(
    ("name", "data", "cause"),
    [
        ("a.avsc", avro(NOTE).encode("cp1252"), "line 8 is not UTF-8"),
        ("a.avsc", avro(ID).encode("utf-16-le"), "UTF-16 without a byte-order mark"),
        ("a.avsc", b"x" * (SCHEMA_BYTES_MAX + 1), f"a schema may have {SCHEMA_BYTES_MAX}"),
        ("a.avsc", b"\n", "is empty"),
        ("a.json", avro(ID).encode(), "looks like Avro"),
        ("a.txt", avro(ID).encode(), "give --type"),
    ],
    ids=["legacy", "no mark", "large", "empty", "avro as json", "no type"],
)
def test_a_file_is_refused_with_the_cause(node, tmp_path, name, data, cause):
    (file := tmp_path / name).write_bytes(data)
    done = node.run("schema", "add", "refused", str(file))
    assert done.returncode == 2 and cause in done.stderr.decode() and name in done.stderr.decode()


@pytest.mark.parametrize(
    ("kind", "text", "options"),
    [
        ("avro", avro(ID, NOTE), []),
        ("protobuf", PROTO, ["--message", "Order"]),
        ("json", JSON_SCHEMA, []),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_json_goes_in_and_comes_out_and_a_bad_line_is_named(node, tmp_path, kind, text, options):
    topic, order = f"orders-{kind}", {"id": 7, "note": "süß"}
    schema_id = add(node, f"{topic}-value", text, kind=kind)
    lines = f'{json.dumps(order, ensure_ascii=False)}\r\n \r\n{{"id": "seven"}}\r\n{{"id": 8}}\r\n'
    (file := tmp_path / "orders.jsonl").write_bytes(lines.encode("utf-16"))
    # Only a process of its own has the shortened imports, which the libraries must bear.
    done = node.process("produce", topic, "--schema", f"{topic}-value", "-l", str(file), *options)
    said = done.stderr.decode().splitlines()[-1]
    assert done.returncode == 1 and "line 3: " in said and (" id" in said or ".id" in said)
    assert node.out("consume", topic, "-e").startswith(b"\0" + schema_id.to_bytes(4))
    done = node.process("consume", topic, "-e", "--decode")
    assert (done.returncode, done.stderr, lines_of(done.stdout)) == (0, b"", [order])


def test_keys_templates_searches_and_a_copy_through_json(node):
    key_id, value_id = add(node, "keyed-key", '"string"'), add(node, "keyed-value", avro(ID))
    schemas = ("--schema", "keyed-value", "--key-schema", "keyed-key", "-p", "0")
    node.out("produce", "keyed", *schemas, "-K", "|", "-Z", stdin=b'"a"|{"id": 41}\n"b"|\n')
    read = ("consume", "keyed", "-e", "--decode")
    assert node.out(*read, "-f", "%k=%v;") == b'"a"={"id":41};"b"=;'
    assert node.out(*read, "--grep", '"id":41') == b'{"id":41}\n'
    first, tombstone = lines_of(printed := node.out(*read, "-J"))
    assert (first["key"], first["payload"], tombstone["payload"]) == ("a", {"id": 41}, None)
    assert (first["key_schema_id"], first["value_schema_id"]) == (key_id, value_id)
    node.out("produce", "copied", *schemas, "-J", stdin=printed)
    assert node.out("consume", "copied", "-eJ") == node.out("consume", "keyed", "-eJ").replace(
        b"keyed", b"copied"
    )


def test_what_cannot_be_decoded_is_printed_and_named(node):
    header = b"\0" + add(node, "mixed-value", avro(ID)).to_bytes(4)
    unknown, cut = b"\0\0\xff\xff\xff\2", header + b"\xff"
    topic_with(node, "mixed", *((None, each) for each in (b"plain", unknown, cut, header + b"\2")))
    read = ("consume", "mixed", "-e", "--decode")
    done = node.run(*read)
    assert (done.returncode, done.stdout) == (1, b'plain\n%b\n%b\n{"id":1}\n' % (unknown, cut))
    for said in (b"without a schema", b"mixed[0]@1: ", b"mixed[0]@2: ", b"2 values could not"):
        assert said in done.stderr
    documents = lines_of(node.run(*read, "-J").stdout)
    assert ["value_error" in each for each in documents] == [False, True, True, False]
    assert documents[1]["payload_base64"] == "AAD///8C"
    searched = node.run(*read, "--grep", "id")
    assert (searched.returncode, searched.stdout) == (1, b'{"id":1}\n')
    assert b"2 values could not" in searched.stderr


def test_a_key_that_is_a_plain_number_fails_no_command(node):
    header = b"\0" + add(node, "numbered-value", avro(ID)).to_bytes(4)
    topic_with(node, "numbered", ((5).to_bytes(8), header + b"\2"))
    done = node.run("consume", "numbered", "-e", "--decode", "-f", "%k%v")
    assert (done.returncode, done.stdout) == (0, (5).to_bytes(8) + b'{"id":1}')
    assert b"1 key could not" in done.stderr


def test_without_the_library_the_error_names_the_extra(node, tmp_path):
    header = b"\0" + add(node, "bare-value", avro(ID)).to_bytes(4)
    topic_with(node, "bare", (None, header + b"\2"))
    (tmp_path / "fastavro.py").write_text("raise ModuleNotFoundError(name='fastavro')")
    environ = {"PYTHONPATH": f"{tmp_path}:{node.environ['PYTHONPATH']}"}
    for command in ("consume bare -e --decode", "produce bare --schema bare-value"):
        done = node.process(*command.split(), environ=environ)
        assert done.returncode == 2 and b" fastavro googleapis-common-protos" in done.stderr


@pytest.mark.parametrize(
    ("arguments", "code", "said"),
    [
        ("produce t --schema absent", 4, "absent"),
        ("produce t --message Order", 2, "--message needs --schema"),
        ("produce t --key-schema s", 2, "--key-schema needs keys"),
        ("schema get", 2, "either SUBJECT"),
        ("schema add s - --type avro -r part", 2, "NAME=SUBJECT"),
        ("schema compatibility --unset", 2, "--unset takes a SUBJECT"),
        ("schema compatibility --set sideways", 1, "BACKWARD"),
        ("schema import registry:8081", 2, "http://HOST:PORT"),
    ],
)
def test_a_mistake_is_one_line(node, arguments, code, said):
    done = node.run(*arguments.split(), stdin=b'"string"')
    assert (done.returncode, done.stdout, done.stderr.count(b"\n")) == (code, b"", 1)
    assert said in done.stderr.decode()
