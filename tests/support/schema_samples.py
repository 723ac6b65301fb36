"""Random schemas of the three formats, each with a function that draws its values."""

import math
import struct
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import count
from uuid import UUID

from google.protobuf import descriptor_pool, message_factory, timestamp_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto

#: Many of these look like a value of another type, or like the name of a branch.
TEXTS = ["", "A", "a", "1234", "19.99", "NaN", "2024-04-01", "long", "avro:int", 'ü"\n\0😀']
DOUBLES = [0.0, -0.0, 0.1, 1.0, 1e22, 5e-324, 1.7976931348623157e308]
SINGLES = [0.0, 1.0, *struct.unpack("3f", struct.pack("3f", 0.1, 3.4028234e38, 1e-45))]
NOT_FINITE = [math.inf, -math.inf, math.nan]


def integer(rng, bits):
    edge = 1 << bits - 1
    return rng.choice([0, 5, -1, -edge, edge - 1, rng.randrange(-edge, edge)])


def few(rng):
    return range(rng.randrange(3))


class AvroSamples:
    """Avro types. A union's value is fastavro's pair of the branch's name and the value."""

    def __init__(self, rng):
        self._rng = rng
        self._names = (f"shop.N{number}" for number in count())

    def any(self, depth):
        return self.union(depth) if self._rng.random() < 0.5 else self._single(depth)

    def record(self, depth):
        names = self._rng.sample(["a", "b", "long"], self._rng.randint(1, 3))
        fields = {name: self.any(depth - 1) for name in names}
        listed = [{"name": name, "type": kind} for name, (kind, _) in fields.items()]
        schema = {"type": "record", "name": next(self._names), "fields": listed}
        return schema, lambda: {name: draw() for name, (_, draw) in fields.items()}

    def union(self, depth):
        branches = {}
        wanted = self._rng.randint(2, 5)
        while len(branches) < wanted:
            schema, draw = self._single(depth)
            label = schema if isinstance(schema, str) else schema.get("name", schema["type"])
            branches[label] = schema, draw

        def draw_branch():
            label = self._rng.choice(list(branches))
            return label, branches[label][1]()

        return [schema for schema, _ in branches.values()], draw_branch

    def _single(self, depth):
        rng = self._rng
        kind = rng.choice(["record", "array", "map", None, None, None]) if depth > 0 else None
        if kind is None:
            return rng.choice(self._plain() + self._logical())
        if kind == "record":
            return self.record(depth)
        inner, draw = self.any(depth - 1)
        if kind == "array":
            return {"type": kind, "items": inner}, lambda: [draw() for _ in few(rng)]
        return {"type": kind, "values": inner}, lambda: {
            rng.choice(TEXTS): draw() for _ in few(rng)
        }

    def _plain(self):
        rng, name = self._rng, next(self._names)
        event = {"type": "record", "name": name, "fields": [{"name": "a", "type": "long"}]}
        return [
            ("null", lambda: None),
            ("boolean", lambda: rng.random() < 0.5),
            ("int", lambda: integer(rng, 32)),
            ("long", lambda: integer(rng, 64)),
            ("float", lambda: rng.choice(SINGLES + NOT_FINITE)),
            ("double", lambda: rng.choice(DOUBLES + NOT_FINITE)),
            ("string", lambda: rng.choice(TEXTS)),
            ("bytes", lambda: rng.randbytes(rng.randrange(4))),
            ({"type": "fixed", "name": name, "size": 3}, lambda: rng.randbytes(3)),
            ({"type": "enum", "name": name, "symbols": ["A", "B"]}, lambda: rng.choice("AB")),
            *[(event, lambda: {"a": integer(rng, 64)})] * 3,
        ]

    def _logical(self):
        rng, scale = self._rng, self._rng.choice([0, 2, 18])
        digits = {"precision": 38, "scale": scale}

        def moment(zone, unit):
            micros = rng.randrange(-(10**16), 10**17) // unit * unit
            return datetime(1970, 1, 1, tzinfo=zone) + timedelta(microseconds=micros)

        def decimal():
            return Decimal(f"{rng.choice([1234, integer(rng, 120)])}e-{scale}")

        kinds = [
            ("int", "date", {}, lambda: rng.choice([date.min, date.max, date(2024, 4, 1)])),
            ("int", "time-millis", {}, lambda: moment(None, 1000).time()),
            ("long", "time-micros", {}, lambda: rng.choice([time.min, time.max])),
            ("long", "timestamp-millis", {}, lambda: moment(UTC, 1000)),
            ("long", "timestamp-micros", {}, lambda: moment(UTC, 1)),
            ("long", "local-timestamp-micros", {}, lambda: moment(None, 1)),
            ("string", "uuid", {}, lambda: UUID(int=rng.getrandbits(128))),
            ("bytes", "decimal", digits, decimal),
            ("fixed", "decimal", digits | {"name": next(self._names), "size": 16}, decimal),
        ]
        return [({"type": k, "logicalType": name} | more, draw) for k, name, more, draw in kinds]


def json_object(rng, depth):
    fields = {name: _json_type(rng, depth - 1) for name in rng.sample(TEXTS, 3)}
    schema = {"type": "object", "properties": {name: kind for name, (kind, _) in fields.items()}}
    return schema, lambda: {name: draw() for name, (_, draw) in fields.items()}


def _json_type(rng, depth):
    scalars = {
        "null": lambda: None,
        "boolean": lambda: rng.random() < 0.5,
        "integer": lambda: integer(rng, 64),
        "number": lambda: rng.choice([*DOUBLES, rng.random()]),
        "string": lambda: rng.choice(TEXTS),
    }
    kind = rng.choice([*scalars, *["object", "array", "anyOf"] * depth])
    if kind in scalars:
        return {"type": kind}, scalars[kind]
    if kind == "object":
        return json_object(rng, depth)
    (one, draw), (other, draw_other) = (_json_type(rng, depth - 1) for _ in range(2))
    if kind == "array":
        return {"type": kind, "items": one}, lambda: [draw() for _ in few(rng)]
    return {kind: [one, other]}, lambda: rng.choice([draw(), draw_other()])


_SCALARS = {
    "BOOL": lambda rng: rng.random() < 0.5,
    "INT32": lambda rng: integer(rng, 32),
    "SINT64": lambda rng: integer(rng, 64),
    "FIXED64": lambda rng: integer(rng, 64) + 2**63,
    "FLOAT": lambda rng: rng.choice(SINGLES + NOT_FINITE),
    "DOUBLE": lambda rng: rng.choice(DOUBLES + NOT_FINITE),
    "STRING": lambda rng: rng.choice(TEXTS),
    "BYTES": lambda rng: rng.randbytes(rng.randrange(5)),
}


def protobuf_messages(rng):
    """A function that draws messages of a random file with three types."""
    pool, imported = descriptor_pool.DescriptorPool(), timestamp_pb2.DESCRIPTOR
    pool.AddSerializedFile(imported.serialized_pb)
    file = FileDescriptorProto(
        name="shop.proto", package="shop", syntax="proto3", dependency=[imported.name]
    )
    file.enum_type.add(name="E", value=[{"name": "A", "number": 0}, {"name": "B", "number": 1}])
    types = [({"type": f"TYPE_{name}"}, draw) for name, draw in _SCALARS.items()]
    types += [
        ({"type": "TYPE_ENUM", "type_name": ".shop.E"}, lambda rng: rng.randrange(3)),
        (_message("google.protobuf.Timestamp"), lambda rng: {"seconds": integer(rng, 64)}),
    ]
    draws = {}
    for name in ("M0", "M1", "M2"):
        message = file.message_type.add(name=name)
        fields = dict(_field(rng, message, *rng.choice(types)) for _ in range(4))
        draws[name] = lambda rng, fields=fields: {
            field: draw(rng) for field, draw in fields.items() if rng.random() < 0.8
        }
        types.append((_message(f"shop.{name}"), draws[name]))
    pool.Add(file)

    def draw_message():
        name = rng.choice(list(draws))
        kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(f"shop.{name}"))
        return kind(**draws[name](rng))

    return draw_message


def _message(name):
    return {"type": "TYPE_MESSAGE", "type_name": f".{name}"}


def _field(rng, message, kind, draw):
    number = len(message.field) + 1
    name, shape = f"f{number}", rng.choice(["single", "oneof", "repeated", "map"])
    if shape == "map":
        entry = message.nested_type.add(name=f"F{number}Entry", options={"map_entry": True})
        key = rng.choice(["BOOL", "SINT64", "STRING"])
        entry.field.add(name="key", number=1, label="LABEL_OPTIONAL", type=f"TYPE_{key}")
        entry.field.add(name="value", number=2, label="LABEL_OPTIONAL", **kind)
        kind = _message(f"shop.{message.name}.{entry.name}")
    label = "LABEL_REPEATED" if shape in ("repeated", "map") else "LABEL_OPTIONAL"
    field = message.field.add(name=name, number=number, label=label, **kind)
    if shape == "oneof":
        field.oneof_index = len(message.oneof_decl)
        message.oneof_decl.add(name=f"o{number}")
    if shape == "map":
        return name, lambda rng: {_SCALARS[key](rng): draw(rng) for _ in few(rng)}
    return name, (lambda rng: [draw(rng) for _ in few(rng)]) if shape == "repeated" else draw
