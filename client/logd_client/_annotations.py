"""Reads an application's annotations, which may name what only a type checker imports.

From Python 3.14 on, reading them evaluates them, and an undefined name raises NameError. Here such
a name becomes a ForwardRef, which fails only where it is resolved, as a text does.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any

if sys.version_info >= (3, 14):
    from annotationlib import Format

    _SIGNATURE: dict[str, Any] = {"annotation_format": Format.FORWARDREF}
    _ANNOTATIONS: dict[str, Any] = {"format": Format.FORWARDREF}
else:
    _SIGNATURE: dict[str, Any] = {}
    _ANNOTATIONS: dict[str, Any] = {}


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """As `inspect.signature`."""
    return inspect.signature(function, follow_wrapped=follow_wrapped, **_SIGNATURE)


def names_undefined(function: Callable[..., Any]) -> bool:
    """Whether an annotation that is no text names what is not defined, or not yet."""
    try:
        inspect.signature(function)
    except NameError:
        return True
    return False


def annotations_of(kind: type) -> dict[str, Any]:
    """As `kind.__annotations__`."""
    return inspect.get_annotations(kind, **_ANNOTATIONS)
