"""The JSON text of an Avro schema or a JSON Schema."""

from __future__ import annotations

import json
import re
from typing import Any, Final

from logd.model.schemas import RegistryCode, SchemaError

#: Objects and arrays inside each other.
DEPTH_MAX: Final = 100
#: A string that is not closed runs to the end, so that no character is looked at twice.
_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"?|[\[\]{}]', re.DOTALL)
_STRING_OR_COMMENT: Final = re.compile(
    r'"(?:[^"\\]++|\\.)*+"?|(?P<comment>//[^\r\n]*|/\*.*?\*/)|/\*.*', re.DOTALL
)
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}


def invalid(reason: str, hint: str = "") -> SchemaError:
    return SchemaError(RegistryCode.INVALID_SCHEMA, reason, hint=hint)


def without_comments(text: str) -> str:
    """Replace comments with blanks, so that an error still has its line and column."""
    return _STRING_OR_COMMENT.sub(
        lambda found: re.sub(".", " ", found[0]) if found["comment"] else found[0], text
    )


def load(text: str) -> Any:
    """Return the value of a text that is JSON and not too deep."""
    depth = 0
    for token in _TOKEN.finditer(text):
        depth += _STEPS.get(token[0], 0)
        if depth > DEPTH_MAX:
            raise invalid(f"too deep: it has more than {DEPTH_MAX} levels of objects and arrays")
    try:
        value = json.loads(text)
        # Python reads NaN and halves of surrogate pairs, which other readers refuse.
        dump(value).encode()
    except ValueError as error:
        raise invalid(f"it is not JSON: {error}") from None
    return value


def dump(value: Any, *, sort: bool = False) -> str:
    return json.dumps(
        value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), sort_keys=sort
    )
