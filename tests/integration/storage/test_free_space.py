"""Free space, from what the file system reports."""

from __future__ import annotations

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from logd.storage import RealFiles


def test_a_file_system_without_a_size_is_not_full() -> None:
    assert os.statvfs("/proc").f_blocks == 0
    assert RealFiles("/proc").free_bytes() == 1 << 60


def test_one_without_free_blocks_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    full = SimpleNamespace(f_blocks=100, f_bavail=0, f_frsize=4096)
    monkeypatch.setattr(os, "fstatvfs", lambda _: full)
    assert RealFiles(tmp_path).free_bytes() == 0
