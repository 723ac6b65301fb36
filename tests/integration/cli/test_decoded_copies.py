"""Copies through `consume --decode -J` and `produce -J`, and `logd get` with schemas."""

import json

from tests.integration.cli.test_schemas import ID, NOTE, PROTO, add, avro, topic_with


def header(id):
    return b"\0" + id.to_bytes(4)


def test_a_copy_keeps_the_event_and_the_digits_and_a_doubtful_line_is_refused(node):
    key = header(add(node, "ledger-key", "{}", kind="json")) + b"1.123456789012345678"
    events = f"[{avro(ID, name='Deposited')}, {avro(ID, name='Withdrawn')}]"
    value = header(add(node, "ledger-value", events)) + b"\2\2"
    topic_with(node, "ledger", (key, value))
    shown = node.out("consume", "ledger", "-e", "--decode", "-f", "%k %v")
    assert shown == b'1.123456789012345678 {"Withdrawn":{"id":1}}'
    printed = node.out("consume", "ledger", "-eJ", "--decode")
    write = ("produce", "ledger", "--schema", "ledger-value")
    node.out(*write, "--key-schema", "ledger-key", "-J", stdin=printed)
    for options, line, said in (
        ([], b'{"id": 1}', b"line 1: the value does not fit schema"),
        ([], b'{"Withdrawn": {"id": 1, "id": 2}}', b"'id' is given twice"),
        (["-J"], printed, b"add --key-schema"),
    ):
        done = node.run(*write, *options, stdin=line)
        assert done.returncode == 1 and said in done.stderr
    assert node.out("consume", "ledger", "-e", "-f", "%k%v") == (key + value) * 2


def test_what_was_not_decoded_whole_is_not_copied(node):
    framed = header(add(node, "partial-value", PROTO, kind="protobuf"))
    topic_with(node, "partial", (None, framed + b"\2\2\x08\1\x48\1"), (None, framed + b"\1"))
    read = node.run("consume", "partial", "-eJ", "--decode")
    assert b"partial[0]@0: in the value, field 9 of Order is left out" in read.stderr
    for line, said in zip(read.stdout.splitlines(), (b"value_loss", b"value_error"), strict=True):
        done = node.run("produce", "partial", "--schema", "partial-value", "-J", stdin=line)
        assert done.returncode == 1 and said in done.stderr


def test_get_finds_a_key_in_any_version_and_decodes(node):
    old, new = (header(add(node, "users-key", avro(*each))) for each in ([ID], [ID, NOTE]))
    text = header(add(node, "users-value", '"string"'))
    keys = [old + b"\2", old + b"\4", new + "\4\bfür".encode(), old + b"\6", None, old]
    values = [text + b"\2a", text + b"\2b", text + b"\2c", text, b"", b""]
    topic_with(node, "users", *zip(keys, values, strict=True))
    get = ("get", "users", "--key-schema", "users-key", "--decode")
    assert node.process(*get, '{"id": 1}').stdout == b'"a"\n'
    found = json.loads(node.out(*get, '{"id": 2}', "-J"))
    assert (found["key"], found["payload"]) == ({"id": 2, "note": "für"}, "c")
    assert [node.run(*get, f'{{"id": {id}}}').returncode for id in (3, 4, "true")] == [1, 4, 2]


def test_get_compares_values_and_messages_rather_than_bytes(node):
    spaced = header(add(node, "spaced-key", "{}", kind="json")) + b'{"b": 2, "a": 1}'
    order = header(add(node, "second-key", PROTO, kind="protobuf")) + b"\2\2\x08\1"
    topic_with(node, "spaced", (spaced, b"json"), (order, b"order"))
    get = ("get", "spaced", "--key-schema")
    assert node.out(*get, "spaced-key", '{"a":1,"b":2}') == b"json\n"
    assert node.out(*get, "second-key", '{"id":1}', "--key-message", "Order") == b"order\n"
