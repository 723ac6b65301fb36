"""The lines in which two texts differ."""

from hypothesis import given
from hypothesis import strategies as st

from logd.console.schemas.difference import difference

_LINES = st.lists(st.sampled_from("aaaabc"), max_size=30)


def applied(lines, old):
    """What the difference makes of the old lines."""
    new, left = [], iter(old)
    for kind, text in lines:
        if kind == "gap":
            new += [next(left) for _ in range(int(text.split()[0].replace(",", "")))]
        if kind in ("same", "removed"):
            assert next(left) == text
        if kind in ("same", "added"):
            new.append(text)
    return [*new, *left]


@given(_LINES, _LINES)
def test_a_difference_leads_from_the_old_text_to_the_new(old, new):
    assert applied(difference("\n".join(old), "\n".join(new)), old) == new


def test_one_change_in_a_long_text_shows_with_three_lines_around_it():
    old = list(map(str, range(10_000)))
    lines = difference("\n".join(old), "\n".join([*old[:5_000], "x", *old[5_001:]]))
    around = ["same"] * 3
    assert [each.kind for each in lines] == ["gap", *around, "removed", "added", *around, "gap"]
