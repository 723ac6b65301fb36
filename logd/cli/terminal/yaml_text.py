"""What `-F yaml` prints."""

from __future__ import annotations

import sys
from typing import Any

import yaml
from logd_wire import exact_json


class _Dumper(yaml.SafeDumper):  # type: ignore[misc]
    def text(self, text: str) -> yaml.ScalarNode:
        # PyYAML leaves `1e3` and `y` bare, which other readers take for a number and a boolean.
        is_word = text.isprintable() and text[:1].isalpha() and text.lower() not in ("y", "n")
        return self.represent_scalar("tag:yaml.org,2002:str", text, None if is_word else '"')

    def digits(self, number: exact_json.Digits) -> yaml.ScalarNode:
        return self.represent_scalar("tag:yaml.org,2002:float", number.text)


_Dumper.add_representer(str, _Dumper.text)
_Dumper.add_representer(exact_json.Digits, _Dumper.digits)


def yaml_text(document: Any) -> str:
    """The same values as the document's JSON has, each on one line."""
    plain = exact_json.loads(exact_json.dumps(document))
    text: str = yaml.dump(
        plain, Dumper=_Dumper, allow_unicode=True, sort_keys=False, width=sys.maxsize
    )
    return text
