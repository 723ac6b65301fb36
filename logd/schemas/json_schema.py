"""JSON Schemas: checked against their draft, and made into the graph that `json_rules` compares."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from graphlib import CycleError, TopologicalSorter
from typing import Any, Final, NamedTuple
from urllib.parse import urljoin

import jsonschema
from jsonschema.exceptions import best_match
from referencing import Registry, Resource
from referencing.exceptions import Unresolvable
from referencing.jsonschema import specification_with

from logd.model.schemas import Imports, Parsed, Resolved
from logd.schemas.documents import dump, invalid, load
from logd.schemas.json_rules import ANYTHING, DEPENDENCIES, NOTHING, Node, compare, value_key

_DRAFTS: Final[dict[str, Any]] = {
    "draft-04": jsonschema.Draft4Validator,
    "draft-06": jsonschema.Draft6Validator,
    "draft-07": jsonschema.Draft7Validator,
    "2019-09": jsonschema.Draft201909Validator,
    "2020-12": jsonschema.Draft202012Validator,
}
#: What betrays the draft of a compact text without `$schema`, such as Pydantic writes.
_SIGNS: Final = {
    "2020-12": r'"(\$defs|prefixItems|unevaluated(Items|Properties)|dependent(Required|Schemas))":',
    "draft-04": r'"exclusiveM(in|ax)imum":(true|false)',
}
#: Keywords by what they hold: a schema or a list of them, or schemas by name.
_SCHEMAS: Final = frozenset(
    {"additionalItems", "additionalProperties", "allOf", "anyOf", "contains", "else", "if", "items"}
    | {"not", "oneOf", "prefixItems", "propertyNames", "then"}
    | {"unevaluatedItems", "unevaluatedProperties"}
)
_BY_NAME: Final = ("properties", "patternProperties", *DEPENDENCIES)
_REFS: Final = ("$ref", "$dynamicRef", "$recursiveRef")
#: Keywords that count in the drafts that know another.
_COUNTS_WITH: Final = {
    "then": "if",
    "else": "if",
    "minContains": "unevaluatedItems",
    "maxContains": "unevaluatedItems",
}
#: What a metaschema demands of these keywords in vain: the schema's meaning is clear without it.
_HARMLESS: Final = frozenset(
    {(keyword, "type") for keyword in ("title", "description", "$comment", "examples")}
    | {("required", "minItems"), ("allOf", "minItems")}
    | {("required", "uniqueItems"), ("enum", "uniqueItems")}
)
_METASCHEMA: Final = re.compile(r"https?://json-schema\.org/(draft[-/][\d-]+)/schema#?")


class _Place(NamedTuple):
    """Where a subschema stands: its draft's validator, and the resolver with its base URI."""

    draft: Any
    resolver: Any


def parse(text: str, imports: Imports, *, normalize: bool) -> Parsed:
    document = load(text)
    _check(document, _draft_of(document))
    graph = _Graph(document, imports)
    if normalize:
        for schema in graph.subschemas:
            for keyword in ("required", "type"):
                if isinstance(schema.get(keyword), list):
                    schema[keyword].sort()
    stored = dump(document, sort=normalize)
    return Parsed(stored, b"", stored.encode())


def problems(reader: Resolved, writer: Resolved) -> list[str]:
    ours, theirs = (_Graph(json.loads(e.schema.text), e.imports).root for e in (reader, writer))
    return compare(ours, theirs)


def _draft_of(document: Any) -> Any:
    declared = str(document.get("$schema")) if isinstance(document, dict) else ""
    named = [name for name in _DRAFTS if name in declared]
    named = named or [name for name, sign in _SIGNS.items() if re.search(sign, dump(document))]
    return _DRAFTS[named[0] if named else "draft-07"]


def _specification(draft: Any) -> Any:
    return specification_with(draft.ID_OF(draft.META_SCHEMA))


def _check(schema: Any, draft: Any) -> None:
    # Formats are not checked: a pattern is ECMAScript's, which Python may be unable to compile.
    errors = draft(draft.META_SCHEMA, registry=Registry()).iter_errors(schema)
    if (first := next((each for each in errors if not _is_harmless(each)), None)) is not None:
        error = best_match([first])
        raise invalid(f"at #/{'/'.join(map(str, error.absolute_path))}: {error.message}")


def _is_harmless(error: jsonschema.ValidationError) -> bool:
    branches: dict[str | int, list[bool]] = {}
    for each in error.context or ():
        branches.setdefault(each.schema_path[0], []).append(_is_harmless(each))
    return tuple(error.schema_path)[-2:] in _HARMLESS or any(map(all, branches.values()))


@contextmanager
def _without_dependency_lists(resources: list[Resource[Any]]) -> Iterator[None]:
    """Hide them from `referencing`, which takes all `dependencies` to be like the first."""
    hidden, waiting = [], list(resources)
    while waiting:
        resource = waiting.pop()
        schema = resource.contents
        if isinstance(schema, dict) and isinstance(given := schema.get("dependencies"), dict):
            hidden.append((schema, given))
            schema["dependencies"] = {k: v for k, v in given.items() if isinstance(v, dict)}
        waiting += resource.subresources()
    try:
        yield
    finally:
        for schema, given in reversed(hidden):
            schema["dependencies"] = given


class _Graph:
    """The nodes of a schema and of what it refers to. Its registry has no way to fetch."""

    def __init__(self, document: Any, imports: Imports) -> None:
        self.subschemas: list[dict[str, Any]] = []
        self._nodes: dict[int, Node] = {}
        self._unfilled: list[tuple[dict[str, Any], _Place]] = []
        self._names = {name for name, _ in imports}
        documents = [*((name, json.loads(each.text)) for name, each in imports), ("", document)]
        drafts = [_draft_of(each) for _, each in documents]
        base = _specification(drafts[-1]).create_resource(document).id() or ""
        registry: Registry[Any] = Registry()
        for (name, each), draft in zip(documents, drafts, strict=True):
            resource = _specification(draft).create_resource(each)
            registry = registry.with_resources(
                (uri, resource) for uri in (name, urljoin(base, name))
            )
        with _without_dependency_lists(list(registry.values())):
            self._registry = registry.crawl()
        for (name, each), draft in zip(documents, drafts, strict=True):
            self.root = self._node(each, _Place(draft, self._registry.resolver(name)))
        while self._unfilled:
            self._fill(*self._unfilled.pop())
        try:
            TopologicalSorter({each: each.in_place() for each in self._nodes.values()}).prepare()
        except CycleError as error:
            ref = next(each.ref for each in error.args[1] if each.ref)
            hint = "a schema may contain itself only inside a property or an item"
            raise invalid(f"the $ref '{ref}' leads back to itself without end", hint) from None

    def _node(self, schema: Any, outer: _Place) -> Node:
        """Return the node of a schema. A new one, and those inside it, are filled later."""
        if not isinstance(schema, dict):
            return ANYTHING if schema else NOTHING
        if id(schema) not in self._nodes:
            self._nodes[id(schema)] = Node({})
            specification = _specification(outer.draft)
            resolver = outer.resolver.in_subresource(specification.create_resource(schema))
            place = _Place(outer.draft, resolver)
            self.subschemas.append(schema)
            self._unfilled.append((schema, place))
            for each in specification.subresources_of(schema):
                self._node(each, place)
        return self._nodes[id(schema)]

    def _fill(self, schema: dict[str, Any], place: _Place) -> None:
        node, known = self._nodes[id(schema)], place.draft.VALIDATORS
        rules, node.has_default = node.rules, "default" in schema
        # Before draft 2019-09, keywords beside a $ref do not count.
        if "$ref" not in schema or "unevaluatedItems" in known:
            for keyword, value in schema.items():
                if _COUNTS_WITH.get(keyword, keyword) in known and keyword != "format":
                    rules[keyword] = self._rule(keyword, value, place)
        for keyword in _REFS:
            if keyword in schema and keyword in known:
                rules.pop(keyword, None)
                node.ref = schema[keyword]
                rules["allOf"] = [*rules.get("allOf", ()), self._target(node.ref, place)]
        _unify_drafts(node, schema)

    def _rule(self, keyword: str, value: Any, place: _Place) -> Any:
        if keyword in _BY_NAME:
            return {
                name: Node({"required": frozenset(each)})
                if isinstance(each, list)
                else self._node(each, place)
                for name, each in value.items()
            }
        if keyword not in _SCHEMAS:
            return value
        if isinstance(value, list):
            return [self._node(each, place) for each in value]
        return self._node(value, place)

    def _target(self, ref: str, place: _Place) -> Node:
        is_named = ref.partition("#")[0] in self._names
        # Confluent's registry also finds the members of `definitions` under `$defs`.
        for each in (ref, ref.replace("#/$defs/", "#/definitions/")):
            with suppress(Unresolvable, ValueError, TypeError):
                found = (self._registry.resolver() if is_named else place.resolver).lookup(each)
                break
        else:
            if metaschema := _METASCHEMA.fullmatch(ref):
                return Node({"$ref": metaschema[1]})
            hint = "nothing is fetched: register that schema, and name it in the references"
            raise invalid(f"the $ref '{ref}' leads nowhere", hint)
        if id(found.contents) not in self._nodes:
            # The metaschema has not seen what stands under an unknown keyword.
            _check(found.contents, place.draft)
        return self._node(found.contents, _Place(place.draft, found.resolver))


def _unify_drafts(node: Node, schema: dict[str, Any]) -> None:
    """Give each rule one spelling, mostly that of draft 2020-12."""
    rules = node.rules
    for bound, exclusive in (("minimum", "exclusiveMinimum"), ("maximum", "exclusiveMaximum")):
        if schema.get(exclusive) is True and bound in rules:
            rules[exclusive] = rules.pop(bound)
    rest = rules.pop("additionalItems", None) if "items" in rules else None
    if isinstance(rules.get("items"), list):
        rules["prefixItems"] = rules.pop("items")
        if rest:
            rules["items"] = rest
    if "unevaluatedItems" in rules and "contains" not in rules and not node.in_place():
        rules.setdefault("items", rules.pop("unevaluatedItems"))
    if "unevaluatedProperties" in rules and not node.in_place():
        rules.setdefault("additionalProperties", rules.pop("unevaluatedProperties"))
    if "enum" in rules:
        rules["enum"] = frozenset(map(value_key, rules["enum"]))
    if "const" in rules:
        only = frozenset([value_key(rules.pop("const"))])
        rules["enum"] = rules.get("enum", only) & only
    for keyword in rules.keys() & {"type", "required"}:
        value = rules[keyword]
        rules[keyword] = frozenset([value] if isinstance(value, str) else value)
