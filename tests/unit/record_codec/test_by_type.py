"""Converters derived from field types. The codecs' own tests hold the round trips."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import make_dataclass

import pytest

from logd.runtime.by_type import Schema


@pytest.mark.parametrize(
    "kind", [float, int | None, list[int], tuple[int, str], tuple[float, ...], Mapping[int, bytes]]
)
def test_an_unsupported_type_is_refused_before_any_message_is_converted(kind):
    with pytest.raises(TypeError, match=r"field odd of type .* needs a hand-written converter"):
        Schema({}, {}).converter(make_dataclass("Value", [("odd", kind)]))
