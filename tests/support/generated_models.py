"""Seeded Pydantic models and dataclasses, with values of them."""

import random
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address
from typing import Literal
from uuid import UUID

import pydantic

Level = Enum("Level", {"LOW": 1, "HIGH": 2})
#: Avro cannot spell one value, and the other is the name of its neighbour.
Crossed = Enum("Crossed", {"A": "B", "B": "not a name"})

SCALARS = {
    bool: lambda r: r.random() < 0.5,
    int: lambda r: r.choice([0, -(2**63), 2**63 - 1, 1_700_000_000_000]),
    float: lambda r: r.choice([0.0, 5e-324, 1e308, r.random()]),
    str: lambda r: r.choice(["", "19.99", "NaN", "2026-01-02", "abcd", "é\0😀"]),
    bytes: lambda r: r.choice([b"abcd", r.randbytes(r.randrange(5))]),
    Decimal: lambda r: Decimal(f"{r.randrange(-(10**37), 10**37)}e-9"),
    UUID: lambda r: UUID(int=r.getrandbits(128)),
    date: lambda r: date.fromordinal(r.randint(1, date.max.toordinal())),
    time: lambda r: time(r.randrange(24), 59, 59, r.randrange(10**6)),
    datetime: lambda r: datetime(r.randint(1, 9999), 2, 3, 4, 5, 6, r.randrange(10**6), UTC),
    timedelta: lambda r: timedelta(r.randint(-800, 800), 10, r.choice([0, 1, 500_000])),
    IPv4Address: lambda r: IPv4Address(r.getrandbits(32)),
    Level: lambda r: r.choice(list(Level)),
    Crossed: lambda r: r.choice(list(Crossed)),
    Literal["a", "b"]: lambda r: r.choice("ab"),
    int | str | None: lambda r: r.choice([7, "7", None]),
    float | Decimal: lambda r: r.choice([1.5, Decimal("1.1")]),
    date | datetime: lambda r: r.choice([date(2026, 1, 2), datetime(2026, 1, 2, tzinfo=UTC)]),
}


class Models:
    """A source of annotations, each with a function that makes a value of it."""

    def __init__(self, seed):
        self._random, self._count = random.Random(seed), 0

    def model(self, depth=3):
        r = self._random
        self._count += 1
        name = f"M{self._count}"
        fields = {f"m{name[1:]}_{at}": self._annotation(depth - 1) for at in range(r.randint(1, 4))}
        style = r.choice(["dataclass", "validated dataclass", "model", "strict", "aliased"])
        key = str.upper if style == "aliased" else str
        if style.endswith("dataclass"):
            kind = make_dataclass(name, [(field, each[0]) for field, each in fields.items()])
            kind = kind if style == "dataclass" else pydantic.dataclasses.dataclass(kind)
        else:
            config = {"strict": style == "strict", "alias_generator": key}
            annotations = {field: (each[0], ...) for field, each in fields.items()}
            kind = pydantic.create_model(name, __config__=config, **annotations)
        return kind, lambda: kind(**{key(field): each[1]() for field, each in fields.items()})

    def _annotation(self, depth):
        r = self._random
        if depth <= 0 or r.random() < 0.4:
            scalar = r.choice(list(SCALARS))
            return scalar, lambda: SCALARS[scalar](r)
        if r.random() < 0.2:
            (one, make_one), (other, make_other) = self.model(depth), self.model(depth)
            return one | other, lambda: make_one() if r.random() < 0.5 else make_other()
        kind, make = self.model(depth) if r.random() < 0.4 else self._annotation(depth - 1)
        return r.choice(
            [
                (kind, make),
                (kind | None, lambda: r.choice([None, make()])),
                (list[kind], lambda: [make() for _ in range(r.randrange(3))]),
                (tuple[kind, ...], lambda: (make(), make())),
                (dict[str, kind], lambda: {"": make(), "string": make()}),
            ]
        )
