"""Builds the optional C extensions of the client and the node; the rest is in pyproject.toml."""

from __future__ import annotations

import runpy

runpy.run_path("client/setup.py")["build"](
    "client/native", {"logd.native._compiled": "logd/native"}
)
