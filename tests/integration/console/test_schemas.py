"""Decoded records and the pages of the schema registry, over HTTP."""

from __future__ import annotations

import asyncio
import html
import json
import re
import sys
import threading
from urllib.parse import quote

import pytest
from logd_client.aio import Producer
from logd_client.schemas import Codec, JsonView, Reference, Schema, SchemaRegistry
from logd_client.schemas import registry as client_registry
from logd_wire.errors import ErrorCode, LogdError

from logd.console import registry
from logd.console.topics import decoding, records
from tests.integration.console.test_shown_commands import commands_of, complaint_of
from tests.integration.console.test_topic_pages import downloaded, fill, numbers
from tests.support.console import HOSTILE, assert_inert, console_at, tags_of, text_of
from tests.support.logins import set_mode, set_user
from tests.support.rights import ROOT, rule


def avro(*more, name="Order", **attributes):
    fields = [{"name": "city", "type": "string"}, {"name": "count", "type": "int"}, *more]
    return Schema(json.dumps({"type": "record", "name": name, "fields": fields, **attributes}))


NOTE = {"name": "note", "type": "string", "default": ""}
ORDER = {"city": "Zürich", "count": 4711}
FORMATS = {
    "avro": avro(),
    "json": Schema('{"type": "object"}', "JSON"),
    "protobuf": Schema('syntax = "proto3"; message O {string city=1; int32 count=2;}', "PROTOBUF"),
}


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    monkeypatch.setattr(records, "FIRST_LOOK_S", 60)


@pytest.fixture
def asked(monkeypatch):
    """The ids for which the registry was asked."""
    ids, real = [], client_registry.registry_answer

    def counting(engine, method, target, body):
        ids.extend(map(int, re.findall(r"/schemas/ids/(\d+)", target)))
        return real(engine, method, target, body)

    monkeypatch.setattr(client_registry, "registry_answer", counting)
    monkeypatch.setattr(registry, "_MISS_S", 600)
    return ids


async def add(console, subject, schema):
    """Register a schema, and return its codec."""
    client = SchemaRegistry(console.admin)
    return await asyncio.to_thread(lambda: client.codec(client.register(subject, schema)))


def framed(id, payload=b""):
    return b"\0" + id.to_bytes(4) + payload


def links(page):
    return [each["href"] for each in tags_of(page, "a")]


@pytest.mark.parametrize("kind", FORMATS)
async def test_lists_searches_and_record_pages_show_decoded_values(console, kind):
    codec = await add(console, "t-value", FORMATS[kind])
    stored = codec.encode(ORDER)
    await fill(console, [codec.encode({"city": "Bern", "count": 1}), stored, b"plain", None])
    for path in ("/topics/t", "/topics/t/records/0/1"):
        page = await console.get(path)
        assert '"city": "Zürich", "count": 4711' in text_of(page)
        assert f"/schemas/ids/{codec.id}" in links(page)
        assert "--decode" in text_of(page)
    for text in ('"count": 4711', "zürich", stored[-6:].hex(" ")):
        assert numbers(await console.get("/topics/t", search=text)) == [1], text
    assert "/schemas/subjects/t-value" in links(await console.get("/topics/t"))
    assert "/schemas/subjects/t-key" not in links(await console.get("/topics/t"))


async def test_a_page_names_the_type_and_changes_no_value(console):
    never = {"name": "ends", "type": {"type": "long", "logicalType": "timestamp-millis"}}
    events = Schema(f"[{avro(never, name='Placed').text}, {avro(never, name='Undone').text}]")
    union = await add(console, "events", events)
    text, message = [await add(console, kind, FORMATS[kind]) for kind in ("json", "protobuf")]
    values = [
        union.encode({"Undone": ORDER | {"ends": 2**63 - 1}}),
        framed(text.id, b'{"n":1.123456789012345678}'),
        message.encode(ORDER) + b"\x48\1",
    ]
    await fill(console, values)
    shown = text_of(await console.get("/topics/t"))
    for part in ("Undone", str(2**63 - 1), ": 1.123456789012345678", "message O", "field 9 of O"):
        assert part in shown


async def test_keys_and_the_tail_are_decoded(console):
    codec = await add(console, "t-key", avro())
    await fill(console, [b"first"])
    async with console.events("/topics/t/tail", cursor="1", search='"count": 4711') as events:
        async with Producer(console.address) as producer:
            for count in (1, 4711):
                await producer.send("t", b"v", key=codec.encode(ORDER | {"count": count}))
        news = (await anext(events))["html"]
    assert numbers(news) == [2]
    assert '{"city": "Zürich", "count": 4711}' in text_of(news)
    assert f"The key has schema {codec.id}" in text_of(news)


async def test_the_stored_bytes_stay_reachable_and_are_what_leaves_the_console(console):
    codec = await add(console, "t-value", avro())
    stored = codec.encode(ORDER)
    await fill(console, [stored, b"other"])
    assert "00 00 00 00 01" in text_of(await console.get("/topics/t/records/0/0", stored=1))
    assert r"\x00\x00\x01" in text_of(await console.get("/topics/t/records/0/0", raw=1))
    assert (await console.get("/topics/t/records/0/0/value")).content == stored
    await console.post("/topics/t/records/0/0/produce")
    assert [each[0] for each in await downloaded(console, search="4711")] == [stored, stored]


async def test_what_only_looks_framed_stays_hex_and_costs_one_call_for_each_id(console, asked):
    codec = await add(console, "t-value", avro())
    asked.clear()
    await fill(console, [framed(77, b"\1"), framed(codec.id, b"\xff"), (5).to_bytes(8)] * 15)
    for _ in range(2):
        said = text_of(await console.get("/topics/t"))
        assert said.count("The registry has no schema 77") == 15
        assert said.count(f"The bytes do not fit schema {codec.id}") == 15
        assert said.count("is not decoded") == 30
        assert "00 00 00 00 4d 01" in said
    assert "searched only as bytes" in text_of(await console.get("/topics/t", search="x"))
    assert sorted(asked) == [codec.id, 77]


async def test_a_request_asks_for_few_ids_and_keys_leave_the_values_theirs(
    console, asked, monkeypatch
):
    monkeypatch.setattr(decoding, "LOOK_UPS_MAX", 3)
    codec = await add(console, "t-value", avro())
    asked.clear()
    await console.admin.create_topic("t", partitions=1)
    async with Producer(console.address) as producer:
        for n in range(20):
            await producer.send("t", codec.encode(ORDER), key=framed(100 + n))
    said = text_of(await console.get("/topics/t"))
    assert len(asked) == 4
    assert said.count("These records name over 3 schemas") == 17
    assert said.count("The value has schema") == 20


async def test_an_older_node_is_asked_once_and_the_page_says_why(console, monkeypatch):
    targets = []

    async def refuse(_engine, _method, target, _body):
        targets.append(target)
        message = "this node's release has no schema registry"
        raise LogdError(message, code=ErrorCode.UNSUPPORTED_VERSION)

    monkeypatch.setattr(client_registry, "registry_answer", refuse)
    monkeypatch.setattr(registry, "_MISS_S", 600)
    await fill(console, [framed(n) for n in range(1, 9)])
    page = await console.get("/topics/t")
    assert (page.status_code, text_of(page).count("has no schema registry")) == (200, 8)
    assert len([each for each in targets if "/ids/" in each]) == 1
    assert "has no schema registry" in text_of(await console.get("/schemas"))


async def test_without_the_extra_the_page_says_what_to_install(console, monkeypatch):
    await fill(console, [(await add(console, "t-value", avro())).encode(ORDER)])
    monkeypatch.delitem(sys.modules, "logd_client.schemas._avro")
    monkeypatch.setitem(sys.modules, "fastavro", None)
    page = await console.get("/topics/t/records/0/0")
    assert (page.status_code, " fastavro googleapis-common-protos" in text_of(page)) == (200, True)


async def test_a_schema_that_one_user_has_seen_stays_hidden_from_another(console, monkeypatch):
    codec = await add(console, "secret-value", avro())
    await fill(console, [codec.encode(ORDER)])
    await set_user(console.node)
    await set_user(console.node, "bob")
    secret = rule("READ topic secret")
    rules = [secret, rule("READ topic t"), rule("READ topic t", "bob")]
    await set_mode(console.node, "report")
    await console.node.services.security.change_acls(ROOT, rules, [])
    await set_mode(console.node, "enforced")
    paths = ("/topics/t", f"/schemas/ids/{codec.id}", "/schemas/subjects/secret-value/versions/1")

    async def sees(visitor):
        return ['"city"' in text_of(await visitor.get(path)) for path in paths]

    async with console_at(console.address) as visitor:
        await visitor.login("ann", "right")
        assert await sees(visitor) == [True] * 3
        # The session of ann stays, and with it what she has cached.
        visitor.http.cookies.clear()
        await visitor.login("bob", "right")
        assert await sees(visitor) == [False] * 3
        assert "that you may read" in text_of(await visitor.get("/topics/t"))
        assert "secret" not in text_of(await visitor.get("/schemas"))
    monkeypatch.setattr(registry, "_CODEC_S", 0)
    async with console_at(console.address) as visitor:
        await visitor.login("ann", "right")
        assert await sees(visitor) == [True] * 3
        await console.node.services.security.change_acls(ROOT, [], [secret])
        assert await sees(visitor) == [False] * 3


async def test_hostile_records_are_refused_with_the_reason(console):
    nulls = await add(console, "nulls", Schema('{"type": "array", "items": "null"}'))
    symbol = {"type": "enum", "name": "E", "symbols": ["A" * 50_000]}
    symbols = await add(console, "symbols", Schema(json.dumps({"type": "array", "items": symbol})))
    link = {"type": "record", "name": "L", "fields": [{"name": "next", "type": ["null", "L"]}]}
    chain = await add(console, "chain", Schema(json.dumps(link)))
    fields = "".join(f"int32 f{n} = {n};" for n in range(1, 3_000))
    text = f'syntax = "proto3"; message M {{repeated W w = 1;}} message W {{{fields}}}'
    wide = await add(console, "wide", Schema(text, "PROTOBUF"))
    reasons = {
        framed(nulls.id, b"\xfe" + b"\xff" * 7 + b"\x7f\0"): "too many values",
        framed(symbols.id, b"\x80\xc4\x13" + bytes(160_001)): "JSON is too long",
        framed(chain.id, b"\2" * 200_000 + b"\0"): "nesting is too deep",
        framed(wide.id, b"\0" + b"\n\0" * 1_000): "too many values",
        framed(nulls.id, bytes(300_000)): "larger than 256 KiB",
    }
    await fill(console, list(reasons))
    for offset, reason in enumerate(reasons.values()):
        assert reason in text_of(await console.get(f"/topics/t/records/0/{offset}"))


async def test_slow_records_leave_other_pages_alone_and_use_up_their_time(console, monkeypatch):
    await fill(console, [(await add(console, "t-value", avro())).encode(ORDER)] * 10)
    began, may_end, used = threading.Event(), threading.Event(), [0.0]

    def slow(_codec, _data):
        began.set()
        assert may_end.wait(60)
        used[0] += 0.6
        return JsonView("slow")

    monkeypatch.setattr(Codec, "view", slow)
    monkeypatch.setattr(decoding.time, "thread_time", lambda: used[0])
    loading = asyncio.create_task(console.get("/topics/t"))
    assert await asyncio.to_thread(began.wait, 60)
    assert (await console.get("/schemas")).status_code == 200
    may_end.set()
    assert text_of(await loading).count("take too long to decode") == 8


async def test_subjects_are_filtered_and_paged(console):
    assert "logd schema add" in text_of(await console.get("/schemas"))
    for n in range(52):
        await add(console, f"s{n:02}", Schema('"int"'))
    assert "Page 1 of 2, 52 in all" in text_of(await console.get("/schemas"))
    assert "s50 Avro 1 1 s51 Avro 1 1" in text_of(await console.get("/schemas", page=2))
    found = [each for each in links(await console.get("/schemas", q="S5")) if "subjects" in each]
    assert found == ["/schemas/subjects/s50", "/schemas/subjects/s51"]
    assert "No subject matches" in text_of(await console.get("/schemas", q="x"))


async def test_a_subject_shows_its_level_references_and_differences(console):
    client = SchemaRegistry(console.admin)
    await add(console, "shop/place", avro(name="Place"))
    await add(console, "t-value", avro())
    await add(console, "t-value", avro(NOTE))
    place = {"name": "place", "type": ["null", "Place"], "default": None}
    await add(
        console, "t-value", Schema(avro(place).text, "AVRO", (Reference("Place", "shop/place", 1),))
    )
    await asyncio.to_thread(client.set_compatibility, "FULL", "t-value")
    await fill(console, [b"x"])
    page = await console.get("/schemas/subjects/t-value")
    assert "Compatibility level FULL" in text_of(page)
    assert {"/schemas/subjects/shop%2Fplace/versions/1", "/topics/t"} <= set(links(page))
    assert '"name": "Place"' in text_of(
        await console.get("/schemas/subjects/shop%2Fplace/versions/latest")
    )
    assert "/schemas/subjects/t-value/versions/2" in links(await console.get("/schemas/ids/3"))

    async def changed(**query):
        page = await console.get("/schemas/subjects/t-value/difference", **query)
        marked = ("".join(re.findall(f"<{tag}>(.*)</{tag}>", page.text)) for tag in ("del", "ins"))
        return [re.findall(r'"name": "(\w+)"', html.unescape(each)) for each in marked]

    assert await changed() == [["note"], ["place"]]
    assert await changed(to=2) == [[], ["note"]]
    assert await changed(**{"from": 3, "to": 1}) == [["place"], []]
    await asyncio.to_thread(client.delete, "t-value", 2)
    assert await changed() == [[], ["place"]]
    assert '"note"' in text_of(await console.get("/schemas/ids/3"))


async def test_what_the_registry_lacks_is_not_found(console):
    await add(console, "s", avro())
    lacking = ["ids/9", "ids/x", "ids/" + "9" * 30, "subjects/no", "subjects/no/difference"]
    lacking += ["subjects/s/versions/2", "subjects/s/versions/0", "subjects/s/difference?from=7"]
    for path in lacking:
        assert (await console.get(f"/schemas/{path}")).status_code == 404, path
    assert (await console.get("/schemas/subjects/s/difference", to="x")).status_code == 400


async def test_markup_stays_text_on_every_page_under_a_prefix(console):
    subject = "-<script>a/b%2F?#'"
    await add(console, subject, avro())
    codec = await add(console, subject, avro(NOTE, doc=HOSTILE))
    await fill(console, [codec.encode({"city": HOSTILE, "count": 1})])
    async with console_at(console.address, prefix="/ops") as visitor:
        paths, seen = ["/ops/schemas", "/ops/topics/t", "/ops/topics/t/records/0/0"], set()
        while paths:
            seen.add(path := paths.pop())
            page = await visitor.get(path)
            assert page.status_code == 200, path
            assert_inert(page)
            paths += {each for each in links(page) if "/schemas" in each} - seen
    assert f"/ops/schemas/subjects/{quote(subject, safe='')}/difference?to=2" in seen


async def test_the_commands_of_these_pages_run(console, tmp_path):
    (tmp_path / "order.avsc").write_text(avro().text)
    (hint,) = await commands_of(console, "/schemas", only="/schemas")
    assert await complaint_of(hint, tmp_path) is None
    codec = await add(console, "orders-value", avro(NOTE))
    await fill(console, [codec.encode(ORDER)], topic="orders")
    starts = ("/schemas", "/topics/orders?search=4711", "/topics/orders/records/0/0")
    lines = await commands_of(console, *starts, only="/schemas")
    lines = [each for each in lines if "schema" in each or "--decode" in each]
    assert len(lines) == 6
    assert not any([await complaint_of(each, tmp_path) for each in lines])
