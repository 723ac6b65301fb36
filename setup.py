"""Builds the client's optional C extension into `logd` too; the rest is in pyproject.toml."""

from __future__ import annotations

import runpy

runpy.run_path("client/setup.py")["build"]("client/native")
