"""The cleaner's map of keys, and its compiled twin."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from logd.native.key_map import KeyMap, PureKeyMap

both_twins = pytest.mark.parametrize("new_map", [PureKeyMap, KeyMap], ids=["pure", "in use"])
MEMORY = 1 << 20
puts = st.lists(st.tuples(st.binary(max_size=20), st.integers(0, 2**63 - 2)), max_size=60)


@given(puts)
def test_both_remember_the_highest_offset_of_each_key(made: list[tuple[bytes, int]]) -> None:
    maps = [PureKeyMap(MEMORY), KeyMap(MEMORY)]
    wanted: dict[bytes, int] = {}
    for key, offset in made:
        wanted[key] = max(offset, wanted.get(key, -1))
        assert [found.put(key, offset) for found in maps] == [True, True]
    for found in maps:
        assert len(found) == len(wanted)
        assert all(found.get(key) == offset for key, offset in wanted.items())
        assert found.get(b"a key that nobody draws here") == -1


@both_twins
def test_a_full_map_says_so_and_still_takes_what_it_knows(new_map: type[PureKeyMap]) -> None:
    found = new_map(4_800)
    count = 0
    while found.put(b"key-%d" % count, count):
        count += 1
    assert 16 <= count <= 160
    assert len(found) == count
    assert found.get(b"key-%d" % count) == -1
    assert found.put(b"key-0", 10**6)
    assert found.get(b"key-0") == 10**6
    assert all(found.get(b"key-%d" % each) == each for each in range(1, count))


@both_twins
def test_what_is_no_key_or_offset_is_refused(new_map: type[PureKeyMap]) -> None:
    found = new_map(MEMORY)
    for key in ("text", bytearray(b"x"), None):
        with pytest.raises(TypeError):
            found.put(key, 1)
        with pytest.raises(TypeError):
            found.get(key)
    for offset in (-1, 2**63 - 1):
        with pytest.raises(ValueError, match="an offset is from"):
            found.put(b"key", offset)
    with pytest.raises(ValueError, match="memory for a few keys"):
        new_map(10)
    assert len(found) == 0


def test_the_pure_map_takes_a_first_key_of_any_size() -> None:
    found = PureKeyMap(200)
    assert found.put(b"k" * 1000, 1)
    assert not found.put(b"l", 2)
