"""JSON Schema: what is refused, and which schema reads which."""

import json

import jsonschema
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from logd.model.schemas import Resolved, Schema, SchemaError, SchemaType
from logd.schemas import json_schema

D4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
D2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
INT, NUMBER, STRING, NULL = ({"type": each} for each in ("integer", "number", "string", "null"))


def stored(document):
    return Schema(SchemaType.JSON, json.dumps(document), (), b"", b"")


def parse(document, normalize=False, **imports):
    named = tuple((f"{name}.json", stored(each)) for name, each in imports.items())
    return json_schema.parse(json.dumps(document), named, normalize=normalize)


def problems(reader, writer):
    return json_schema.problems(Resolved(stored(reader), ()), Resolved(stored(writer), ()))


def opened(*required, **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def closed(*required, **properties):
    return opened(*required, **properties) | {"additionalProperties": False}


def array(items, **more):
    return {"type": "array", "items": items, **more}


def tagged(*tags):
    return {"oneOf": [opened("tag", tag={"const": each}) for each in tags]}


#: The first accepts more than the second, and the text is the problem of the reverse.
WIDER = [
    (NUMBER, INT, "the top level: the writer's number is not of the reader's type integer"),
    ({"type": ["string", "null"]}, STRING, "null is not of the reader's type string"),
    ({"enum": [1, 2]}, {"const": 1.0}, "enum or const lacks 2"),
    ({"enum": [1, True]}, {"const": 1}, "lacks true"),
    (STRING | {"pattern": "^a"}, {"enum": ["ab"]}, "enum or const lacks values"),
    (closed(a=INT), {"const": {"a": 1}}, "enum or const"),
    (NUMBER | {"minimum": 0}, NUMBER | {"exclusiveMinimum": 0}, "exclusiveMinimum 0 is new"),
    (D4 | {"maximum": 5}, D4 | {"maximum": 5, "exclusiveMaximum": True}, "exclusiveMaximum 5"),
    (INT | {"maximum": 4}, INT | {"exclusiveMaximum": 4}, "exclusiveMaximum 4"),
    ({"multipleOf": 0.1}, {"multipleOf": 0.3}, "multipleOf 0.3"),
    ({"maxLength": 9}, {"maxLength": 8}, "maxLength 8"),
    ({"minItems": 1}, {"minItems": 2}, "minItems 2"),
    (STRING, STRING | {"pattern": r"^\p{L}"}, "pattern"),
    (array(INT), array(INT, uniqueItems=True), "uniqueItems"),
    (array(NUMBER), array(INT), "property '[]'"),
    (array([INT, STRING]), D2020 | array(False, prefixItems=[INT, STRING]), "no such property or"),
    (opened(a=INT), opened("a", a=INT), "property 'a': the reader requires it"),
    (closed(a=INT, b=INT), closed(a=INT), "property 'b': the writer may write it"),
    (opened(a=INT), opened(a=INT, b=INT), "property 'b': only the reader declares it"),
    (opened(a=INT), closed(a=INT), "property '*'"),
    (opened(a=opened(b=NUMBER)), opened(a=opened(b=INT)), "property 'a.b'"),
    ({"patternProperties": {"^x": NUMBER}}, {"patternProperties": {"^x": INT}}, "'/^x/'"),
    ({"propertyNames": {"maxLength": 3}}, {"propertyNames": {"maxLength": 2}}, "its name"),
    ({"anyOf": [INT, STRING, NULL]}, {"anyOf": [STRING, INT]}, "no branch"),
    ({"oneOf": [NULL, closed(a=INT, b=INT)]}, {"oneOf": [NULL, closed(a=INT)]}, "property 'b'"),
    (tagged("a", "b", "c"), tagged("a", "b"), "no branch"),
    ({"anyOf": [INT, NUMBER]}, {"oneOf": [INT, NUMBER]}, "several branches"),
    (opened(a=INT), {"allOf": [opened(a=INT), opened("b")]}, "requires it"),
    ({"not": STRING}, INT, "not of the reader's type"),
    ({}, {"not": STRING}, "'not' forbids"),
    (INT, INT | {"if": {"minimum": 1}, "then": {"minimum": 5}}, "'if' is new or changed"),
    ({}, {"dependencies": {"a": ["b"]}}, "'dependencies' is new"),
    (closed(a=INT, b=INT), opened(a=INT) | {"unevaluatedProperties": False}, "property 'b'"),
    ({}, {"allOf": [opened(a=INT)], "unevaluatedProperties": False}, "must stay as it is"),
    (closed(v=NUMBER, next={"$ref": "#"}), closed(v=INT, next={"$ref": "#"}), "property 'v'"),
    ({"$ref": "#/definitions/a", "definitions": {"a": NUMBER}} | INT, INT, "type integer"),
    (NUMBER, {"$ref": "#/$defs/a", "$defs": {"a": NUMBER}} | INT, "type integer"),
    (True, False, "allows no such"),
    ({"not": INT}, {"not": NUMBER}, "'not' forbids"),
    (
        {"dependencies": {"a": {"required": ["b"]}, "c": ["d"]}},
        {"dependencies": {"c": ["d", "e"], "a": ["b"]}},
        "stricter for 'c'",
    ),
    ({"dependentRequired": {"a": ["b"]}}, opened("b"), "requires it"),
    ({"dependentSchemas": {"a": opened("b")}}, closed(c=INT), "property 'c'"),
    ({"contains": NUMBER}, {"contains": INT}, "'contains' is new or stricter"),
    (D2020 | {"contains": INT}, D2020 | {"contains": INT, "minContains": 2}, "'contains'"),
    (
        D2020 | {"contains": INT, "minContains": 0, "maxContains": 2},
        D2020 | {"contains": NUMBER, "minContains": 0, "maxContains": 2},
        "'contains'",
    ),
    ({"unevaluatedItems": NUMBER}, {"prefixItems": [INT], "unevaluatedItems": NUMBER}, "'[0]'"),
    ({"additionalItems": NUMBER}, {"additionalItems": INT}, "property '[]'"),
    ({}, {"$ref": D4["$schema"]}, "'$ref' is new"),
    (NUMBER, {"$ref": "#/$defs/a", "definitions": {"a": INT}}, "type integer"),
    (D4 | array(opened() | {"allOf": [], "title": None}), array(opened("a", "a")), "requires it"),
]


@pytest.mark.parametrize(("wide", "narrow", "problem"), WIDER)
def test_the_wider_schema_reads_the_narrower_and_not_the_reverse(wide, narrow, problem):
    for each in (wide, narrow):
        parse(each)
        assert problems(each, each) == []
    assert problems(wide, narrow) == []
    assert problem in "\n".join(problems(narrow, wide))


def test_annotations_change_nothing():
    annotated = opened(a=STRING | {"title": "A", "default": "", "format": "email"})
    assert problems(annotated, opened(a=STRING)) == []


def test_a_newly_required_property_needs_a_default():
    default = INT | {"default": 0}
    referring = closed("a", a={"$ref": "#/$defs/a"}) | {"$defs": {"a": default}}
    for writer in (closed(), closed(a=INT)):
        assert problems(closed("a", a=default), writer) == problems(referring, writer) == []
    assert problems(closed("a", a=INT), closed(a=default))


def test_a_union_of_open_objects_gains_another_kind_of_record():
    def gaining(new, *old):
        return problems({"oneOf": [*old, new]}, {"oneOf": old})

    paid, sent = opened("id", "sum", id=INT, sum=INT), opened("id", "to", id=INT, to=STRING)
    assert gaining(opened("id", "why", id=INT, why=STRING), paid, sent) == []
    assert gaining(opened(c=INT), opened(a=INT), opened(b=INT)) == []
    # Every old record would fit this branch too.
    assert "several branches" in gaining(opened("id", id=INT, why=STRING), paid, sent)[0]


def test_dependencies_of_both_kinds_are_stored_as_given():
    document = opened(p={"dependencies": {"a": {"$id": "urn:a"}, "b": ["c"]}}, q={"$ref": "urn:a"})
    assert json.loads(parse(document, other=document).text) == document


def test_what_was_proved_from_a_false_assumption_is_forgotten():
    def schema(value, first):
        a, b = ({"$ref": f"#/definitions/{name}"} for name in "ab")
        definitions = {"a": closed(b=b, v=value), "b": closed(a=a)}
        return closed(x=first(a), y=b) | {"definitions": definitions}

    reader = schema(INT, lambda a: {"anyOf": [a, {"type": "object"}]})
    assert problems(reader, schema(NUMBER, lambda a: a))


def test_too_many_combinations_are_a_problem():
    writer = {"allOf": [{"anyOf": [{"minimum": n}, {"maximum": -n}]} for n in range(40)]}
    assert "too many combinations" in problems({"minLength": 0}, writer)[0]


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (opened(a={"type": "text"}), "at #/properties/a/type"),
        (D2020 | {"items": [INT]}, "at #/items"),
        (D4 | {"exclusiveMinimum": 1, "minimum": 1}, "at #/exclusiveMinimum"),
        ([], "not of type"),
        (opened(title=1), "at #/properties/title"),
        ({"$ref": "#/definitions/a"}, "leads nowhere"),
        ({"definitions": {"unused": {"$ref": "other.json"}}}, "'other.json' leads nowhere"),
        ({"$ref": "#/x", "x": {"type": 1}}, "at #/type"),
        ({"$ref": "#"}, "without end"),
        ({"$defs": {"a": {"anyOf": [INT, {"not": {"$ref": "#/$defs/a"}}]}}}, "without end"),
    ],
)
def test_a_refusal_gives_its_reason(document, reason):
    with pytest.raises(SchemaError, match=reason):
        parse(document)


def test_a_ref_reads_no_file(tmp_path):
    (file := tmp_path / "a.json").write_text("{}")
    with pytest.raises(SchemaError, match="leads nowhere"):
        parse({"$ref": file.as_uri()})


@pytest.mark.parametrize(
    "ref", ["a.json", "./a.json", "urn:own:a", "file:///s/a.json", "a.json#/definitions/n"]
)
def test_a_reference_is_found_by_name_or_id_and_compared(ref):
    def resolved(kind):
        inner = {"$id": "urn:own:a", "allOf": [{"$ref": "#/definitions/n"}]}
        inner["definitions"] = {"n": {"$ref": "b.json"}}
        outer = {"$id": "file:///s/root.json"} | opened(p={"$ref": ref})
        parse(outer, b=kind, a=inner)
        return Resolved(stored(outer), (("b.json", stored(kind)), ("a.json", stored(inner))))

    assert json_schema.problems(resolved(NUMBER), resolved(INT)) == []
    assert "property 'p'" in json_schema.problems(resolved(INT), resolved(NUMBER))[0]


def test_only_normalize_sorts():
    one, other = opened("a", "b", a=INT, b=INT), opened("b", "a", b=INT, a=INT)
    assert parse(one).canonical != parse(other).canonical
    assert parse(one, normalize=True) == parse(other, normalize=True)


SCALARS = [None, True, False, -1, 0, 1, 2, 3, 0.5, 1.5, "", "a", "b", "ab"]
FEW = [None, 1, 0.5, "a", [], {}, {"a": 1}, {"a": "a"}]
VALUES = [*SCALARS, [], {}, *([each] for each in FEW), *([1, each] for each in FEW)]
VALUES += [{name: each} for name in ("a", "b", "ab", "c") for each in FEW]
VALUES += [{"a": one, "b": other} for one in FEW[:4] for other in FEW[:4]]
LEAVES = [
    *({"type": t} for t in ("null", "boolean", "integer", "number", "string", "array", "object")),
    *({"enum": each} for each in ([1], [1, "a"], [0.5, None], [{"a": 1}, [1]], [True, "ab"])),
    *({k: n} for k in ("minimum", "maximum", "exclusiveMinimum", "multipleOf") for n in (0.5, 2)),
    *({m + k: 1} for m in ("min", "max") for k in ("Length", "Items", "Properties")),
    *({"required": [name]} for name in "ab"),
    *({"pattern": "^a"}, {"uniqueItems": True}, {"additionalProperties": False}, {}),
    *({"properties": {"a": {"$ref": "#"}}}, {"unevaluatedProperties": False}),
    *({"minContains": 0}, {"minContains": 2}, {"maxContains": 1}),
    {"dependentRequired": {"a": ["b"]}},
]


def grown(inner):
    single = ["items", "additionalProperties", "not", "propertyNames", "contains", "if", "then"]
    single += ["unevaluatedItems"]
    by_name = ["properties", "patternProperties", "dependentSchemas"]
    several = ["anyOf", "oneOf", "allOf", "prefixItems"]
    named = st.dictionaries(st.sampled_from(["a", "b"]), inner, min_size=1)
    return st.one_of(
        st.builds(lambda k, v: {k: v}, st.sampled_from(single), inner),
        st.builds(lambda k, *v: {k: list(v)}, st.sampled_from(several), inner, inner),
        st.builds(lambda k, v: {k: v}, st.sampled_from(by_name), named),
        st.builds(dict.__or__, inner, inner),
    )


SCHEMAS = st.recursive(st.sampled_from(LEAVES), grown, max_leaves=5)


@settings(deadline=None)
@given(SCHEMAS, SCHEMAS, SCHEMAS)
def test_without_problems_the_reader_accepts_what_the_writer_does(shared, one, other):
    # Through JSON, so that no two places share an object.
    family = json.loads(
        json.dumps([D2020 | s for s in (shared, one, shared | one, shared | other)])
    )
    validators = map(jsonschema.Draft202012Validator, family)
    accepted = [{n for n, v in enumerate(VALUES) if each.is_valid(v)} for each in validators]
    for reader, read in zip(family, accepted, strict=True):
        for writer, written in zip(family, accepted, strict=True):
            if lost := [VALUES[n] for n in written - read]:
                assert problems(reader, writer), (reader, writer, lost)
