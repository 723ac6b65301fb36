"""Functions whose call does not run their body, in the forms that applications give them."""

import functools

import pytest

GENERATORS = ("generator", "async generator")
KINDS = ("coroutine", *GENERATORS)
#: The forms that show their kind without a call, and those that do not.
VISIBLE = ("plain", "partial", "method", "object", "partial of an object")
HIDDEN = ("lambda", "decorator")


def lazy(kind, form, body=lambda *_: None):
    """A function that calls `body` once it is awaited or iterated."""

    async def coroutine(first=None, second=None):
        return body(first, second)

    def generator(first=None, second=None):
        yield body(first, second)

    async def async_generator(first=None, second=None):
        yield body(first, second)

    function = dict(zip(KINDS, (coroutine, generator, async_generator), strict=True))[kind]
    instance = type("Callable", (), {"__call__": function})()
    return {
        "plain": function,
        "partial": functools.partial(function),
        "method": instance.__call__,
        "object": instance,
        "partial of an object": functools.partial(instance),
        "lambda": lambda first=None, second=None: function(first, second),
        "decorator": functools.wraps(function)(lambda *given: function(*given[:2])),
    }[form]


def each_lazy(kinds=KINDS, forms=VISIBLE + HIDDEN):
    return [lazy(kind, form) for kind in kinds for form in forms]


def never_runs(error):
    """Expects `error` with a message about a function that does not run."""
    return pytest.raises(error, match=r"never r[au]n|not run its body|is a (generator|coroutine)")
