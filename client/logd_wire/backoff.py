"""Exponential backoff, for the client and the node.

It is only arithmetic, in the caller's unit. The caller sleeps on its own clock and draws any
jitter from its own generator, so that a simulation controls both.
"""

from __future__ import annotations

from typing import TypeVar

_Time = TypeVar("_Time", int, float)


def backoff(first: _Time, doublings: int, most: _Time) -> _Time:
    """`first`, doubled so many times, up to `most`."""
    return min(first * (1 << min(doublings, 64)), most)


def doubled(pause: _Time, least: _Time, most: _Time) -> _Time:
    """The pause that follows one of `pause`; after 0 comes `least`."""
    return min(max(least, backoff(pause, 1, most)), most)
