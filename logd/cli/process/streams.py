"""The standard streams of the process: output is written in full, or the command fails."""

from __future__ import annotations

import contextlib
import io
import os
import select
import sys
from collections.abc import Iterator
from typing import Any

from logd.platform.streams import encoding_for, is_terminal, standard_input, writer


class _Output(io.FileIO):
    """A file whose `write` writes everything or raises, and keeps nothing for a later flush."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self._write = writer(descriptor)

    def isatty(self) -> bool:
        return is_terminal(self.fileno())

    def write(self, data: Any, /) -> int:
        rest = whole = memoryview(data).cast("B")
        while rest:
            try:
                rest = rest[self._write(rest) :]
            except BlockingIOError:
                # O_NONBLOCK is shared with the other users of the pipe, so it has to stay set.
                select.select([], [self], [])
            except OSError as error:
                error.filename = self.name
                raise
        return len(whole)


class _Diagnostics(_Output):
    """A message that cannot be written changes neither what a command does nor its exit code."""

    def write(self, data: Any, /) -> int:
        with contextlib.suppress(OSError):
            super().write(data)
        return len(data)


@contextlib.contextmanager
def standard_streams() -> Iterator[None]:
    """Replace stdout and stderr for the rest of the process, and flush stdout after the block.

    Exits with code 1 and one line when stdout cannot be written, unless its reader has left.
    """
    _fill_closed_descriptors()
    output = _Output(1)
    output.name = "standard output"
    sys.stdin = standard_input()
    sys.stdout = _text(output, like=sys.stdout)
    sys.stderr = _text(_Diagnostics(2), like=sys.stderr)
    try:
        try:
            yield
        finally:
            with contextlib.suppress(BrokenPipeError):
                sys.stdout.flush()
    except OSError as error:
        if error.filename != output.name:
            raise
        sys.exit(
            0 if isinstance(error, BrokenPipeError) else f"logd: {output.name}: {error.strerror}"
        )


def _text(file: _Output, *, like: object) -> io.TextIOWrapper:
    """Text over `file`, in place of the stream `like` and with its buffering."""
    return io.TextIOWrapper(
        file,
        encoding=encoding_for(like),
        newline="\n",
        # A terminal that cannot show a character gets its escape, not an error.
        errors="backslashreplace",
        line_buffering=getattr(like, "line_buffering", False),
        write_through=getattr(like, "write_through", False),
    )


def _fill_closed_descriptors() -> None:
    """Otherwise the next file that is opened, a segment perhaps, would get what is printed."""
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)
