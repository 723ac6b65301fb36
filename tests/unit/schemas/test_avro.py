"""Avro: what is refused, and which schema reads which."""

import json

import pytest

from logd.model.schemas import Resolved, Schema, SchemaError, SchemaType
from logd.schemas import avro


def resolved(document, *imported):
    imports = tuple((f"i{n}", resolved(each).schema) for n, each in enumerate(imported))
    parsed = avro.parse(json.dumps(document), imports, normalize=False)
    return Resolved(Schema(SchemaType.AVRO, parsed.text, (), b"", parsed.canonical), imports)


def record(name="R", /, **fields):
    listed = [{"name": n} | (t[0] if type(t) is tuple else {"type": t}) for n, t in fields.items()]
    return {"type": "record", "name": name, "namespace": "x", "fields": listed}


def field(kind, **more):
    return ({"type": kind, **more},)


def enum(*symbols, **more):
    return {"type": "enum", "name": "E", "symbols": list(symbols), **more}


def decimal(precision, scale, **more):
    return {
        "type": "bytes",
        "logicalType": "decimal",
        "precision": precision,
        "scale": scale,
    } | more


def fixed(size):
    return {"type": "fixed", "name": "F", "size": size}


def array(items):
    return {"type": "array", "items": items}


@pytest.mark.parametrize(
    ("reader", "writer"),
    [
        ("long", "int"),
        ("string", {"type": "bytes"}),
        (["null", "double"], "float"),
        (record(a="int", b=field("int", default=1)), record(a="int", c="int")),
        (record(b=field({"type": "double", "x": 1}, default=0)), record()),
        (record(b=field("int", aliases=["a"])), record(a="int")),
        (record("New") | {"aliases": ["R"]}, record()),
        (enum("A", "B"), enum("A")),
        (enum("A", default="A"), enum("A", "B")),
        (decimal(9, 2), decimal(8, 2)),
        (record(v="long", next=["null", "R"]), record(v="int", next=["null", "x.R"])),
    ],
)
def test_the_reader_reads_the_writer(reader, writer):
    assert avro.problems(resolved(reader), resolved(writer)) == []


@pytest.mark.parametrize(
    ("reader", "writer", "problem"),
    [
        ("int", "long", "the top level: the writer's type long cannot be read as int"),
        (
            record(a="int"),
            record(),
            "field 'a': the writer lacks it, so the reader needs a default",
        ),
        (record(a="int"), record(a=["null", "int"]), "field 'a': the writer's type null"),
        (record(a=["null", "int"]), record(a="string"), "cannot be read as [null, int]"),
        (record(a=["null", record("I", b="int")]), record(a=record("I")), "field 'a.b'"),
        (record(a=array("int")), record(a=array("long")), "field 'a[]'"),
        (record("New"), record(), "needs the name x.R"),
        (enum("A"), enum("A", "B"), "lacks the symbols B"),
        (fixed(4), fixed(8), "size must stay"),
        (record(a=decimal(8, 3)), record(a=decimal(8, 2)), "field 'a': a decimal's scale"),
        (decimal(8, 3, **fixed(8)), decimal(8, 2, **fixed(8)), "scale must stay"),
        (decimal(7, 2), decimal(8, 2), "precision may only grow"),
        (record(n=["null", "R"], v="int"), record(n=["null", "R"], v="long"), "field 'v'"),
    ],
)
def test_a_problem_names_the_field_and_the_rule(reader, writer, problem):
    (found,) = avro.problems(resolved(reader), resolved(writer))
    assert problem in found


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (record(a="Other"), "x.Other is unknown"),
        (record(a=["int", "int"]), "already in Union"),
        ({"type": "record", "name": "R"}, "lacks 'fields'"),
        (7, "7 is not a type"),
        (record(a=fixed(1), b=fixed(1)), "redefined named type: x.F"),
        (record(a=field("int", aliases="b")), "a list as aliases"),
        (enum("A", "A"), "Duplicate"),
    ],
)
def test_a_refusal_gives_its_reason(document, reason):
    with pytest.raises(SchemaError, match=reason):
        resolved(document)


@pytest.mark.parametrize("outer", [record(a="I"), ["null", "x.I"], "x.I"])
def test_referenced_types_are_compared(outer):
    narrow, wide = (resolved(outer, *[record("I", v=kind)] * 2) for kind in ("int", "long"))
    assert avro.problems(wide, narrow) == []
    assert "v': the writer's type long" in avro.problems(narrow, wide)[0]


def test_spellings_share_a_canonical_form_and_docs_and_defaults_count():
    def canonical(document):
        return resolved(document).schema.fingerprint

    plain = canonical(record(a="int"))
    fields = [{"type": {"type": "int"}, "name": "a"}]
    assert canonical({"fields": fields, "name": "x.R", "type": "record"}) == plain
    assert canonical(record(a=field("int", doc="A"))) != plain
    assert canonical(record(a=field("int", default=1))) != plain


def test_types_that_are_used_twice_are_compared_once():
    def doubling(kind):
        fields = {f"f{n}": record(f"T{n}", a=f"T{n - 1}", b=f"T{n - 1}") for n in range(1, 60)}
        return resolved(record(first=record("T0", v=kind), **fields))

    assert len(avro.problems(doubling("int"), doubling("long"))) == 1


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (record(a=field("int", default="1")), "field 'a': Default value"),
        (record(a=field(["null", "int"], default="1")), "Default value"),
        (record(a=field(array("int"), default=1)), "Default value"),
        (record("no name"), "not a valid Avro name"),
        (record(a="R"), "without end, by field 'a'"),
        (record(a=record("I", b=["R", "I"])), "without end"),
        (enum("in-use", "1", default="1"), "the symbol 'in-use'"),
    ],
)
def test_a_flawed_schema_parses_and_compares_and_its_flaw_is_named(document, reason):
    schema = resolved(document)
    flaw = next(avro.flaws(schema))
    assert flaw.is_refused and reason in flaw.text
    assert avro.problems(schema, schema) == []


@pytest.mark.parametrize(
    "kind", [decimal(64, 127), decimal(5, -2), decimal("9", 2), decimal(99, 0, **fixed(2))]
)
def test_an_invalid_logical_type_is_no_flaw(kind):
    schema = resolved(record(a=kind, b=field("double", default="NaN")))
    assert list(avro.flaws(schema)) == avro.problems(schema, schema) == []


def test_comments_are_dropped_but_not_from_strings():
    plain = '{"type":"int","doc":"a // b /* c */"}'
    text = f'/* "one"\n */ {plain} // two'
    assert avro.parse(text, (), normalize=False).text == plain


def test_references_may_define_one_type_if_they_agree():
    one, two = record("A", f=fixed(4)), record("B", f=fixed(4) | {"doc": "other"})
    whole = avro.write_out(resolved(["x.A", "x.B"], one, two))
    assert whole.canonical == resolved([one, record("B", f="F")]).schema.fingerprint
    with pytest.raises(SchemaError, match=r"x\.F in two different ways"):
        resolved(["x.A", "x.B"], one, record("B", f=fixed(8)))


def test_the_canonical_form_is_that_of_stored_fingerprints():
    assert resolved(
        record(a=field("float", default=1), b="F"), fixed(1) | {"name": "x.F"}
    ).schema.fingerprint == (
        b'{"fields":[{"default":1.0,"name":"a","type":"float"},{"name":"b","type":"x.F"}],'
        b'"name":"x.R","type":"record"}'
    )
