"""Numbers and texts in what is said to people, by client and node alike."""

from __future__ import annotations


def counted(number: int, noun: str, plural: str = "") -> str:
    """`1 record`, `1,234 records`; `plural` where it is not the noun with an -s."""
    return f"{number:,} {noun if number == 1 else plural or noun + 's'}"


def printable(text: str) -> str:
    """`text` with control characters as escapes, so that it cannot steer a terminal."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def shortened(text: str, length: int, mark: str = "…") -> str:
    """`text` in at most `length` characters; it ends in `mark` if it was cut."""
    return text if len(text) <= length else text[: max(length - len(mark), 0)] + mark[:length]
