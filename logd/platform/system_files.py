"""The files that operating systems and file servers put into any folder."""

from __future__ import annotations

from typing import Final

_NAMES: Final = frozenset(
    {
        # macOS
        ".apdisk",
        ".documentrevisions-v100",
        ".ds_store",
        ".fseventsd",
        ".localized",
        ".metadata_never_index",
        ".spotlight-v100",
        ".temporaryitems",
        ".trashes",
        ".volumeicon.icns",
        "icon\r",
        # Windows
        "$recycle.bin",
        "desktop.ini",
        "system volume information",
        "thumbs.db",
        # Linux and file servers
        "#recycle",
        ".directory",
        ".snapshot",
        ".trash",
        ".zfs",
        "@eadir",
        "lost+found",
    }
)
_PREFIXES: Final = ("._", ".Trash-")


def is_system_file(name: str) -> bool:
    """Whether a folder that has only this entry counts as empty."""
    return name.lower() in _NAMES or name.startswith(_PREFIXES)
