"""A cluster of processes on this machine, for `logd dev`."""

from __future__ import annotations

CONSOLE_PORT_DEFAULT = 7188
