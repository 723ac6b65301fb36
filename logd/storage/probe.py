"""A small file without meaning, whose writes and reads show how the disk is doing."""

from __future__ import annotations

from typing import Final

from logd.storage.files import File, Files, is_no_space, pwrite_all

PROBE: Final = "probe"
_BLOCK: Final = b"logd" * 128


class ProbeFile:
    """The file `probe` of a data directory. It stays open, so a probe needs no free descriptor."""

    def __init__(self, files: Files) -> None:
        self._files = files
        self._file: File | None = None

    def write(self) -> bool:
        """Overwrite and sync it. False: there is no space. Raises any other OSError."""
        try:
            self._file = self._file or self._files.open(PROBE, create=True)
            pwrite_all(self._file, _BLOCK, 0)
            self._file.sync()
        except OSError as error:
            if not is_no_space(error):
                raise
            return False
        return True

    def read(self) -> int:
        """Read it, and return the free bytes of its disk."""
        if self._file is not None:
            self._file.pread(len(_BLOCK), 0)
        return self._files.free_bytes()
