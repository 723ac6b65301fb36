"""Patterns match as those of a backtracking engine do, or are refused."""

import re
from itertools import product

import pytest
from logd_wire.errors import InvalidRequestError

from logd.model.name_patterns import compile_name_pattern

WORDS = ["", "amq", ".", "a", "b", "dlq", "AMQ", "é", "("]
NAMES = sorted({"".join(each) for each in product(WORDS, repeat=3)})
PATTERNS = r"""
    .* ^$ dlq ^amq\. ^amq?a ^ab*$ ^amq|b$ ^..$ ^é [(]a (?i)^amq
    ^(?!amq\.).* ^(?!amq\.|a$).+ ^(?!(amq\.)|(.*dlq)).* ^(?!.*\.dlq$) ^(?!a)(?!b)(?=.*dlq)
    ^a\.(?!dlq) ^(a|amq)\.(?!b).*$ ^(b|(?!a).*dlq)$ (^(?!a).*) ^b$|^(?![ab(]) (?i)^(?!amq)
    .*(?<!\.dlq)$ ^(?!b).+(?<!a)(?<=q)$ ^((?!dlq).)*$ ^a(?:(?!b|dlq).)+$
"""


@pytest.mark.parametrize("text", ["", *PATTERNS.split()])
def test_a_pattern_matches_what_pythons_engine_matches(text):
    expected = [name for name in NAMES if re.search(text.encode(), name.encode())]
    assert list(filter(compile_name_pattern(text).matches, NAMES)) == expected


@pytest.mark.parametrize(
    "text",
    [
        *["*", "(", ")(", "[", "\\", r"(a)\1", "^a*(?!b)", "a(?!b)", "^(?!a)?b", "\ud800"],
        *["a" * 5_000, "[" * 4_000, ".{999}" * 20, "^" + "(a|b)" * 30 + "(?!c)"],
    ],
    ids=lambda text: ascii(text[:12]),
)
def test_a_malformed_or_costly_pattern_is_refused(text):
    with pytest.raises(InvalidRequestError, match="cannot be used"):
        compile_name_pattern(text)


def test_nested_repetition_does_not_backtrack():
    assert compile_name_pattern("^(?!(a+)+$)").matches("a" * 254 + "!")
