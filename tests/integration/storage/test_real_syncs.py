"""Syncs reach the kernel. Only root can show that they reach the disk, by a power loss."""

import fcntl
import os
import runpy

import pytest

from logd.platform import files
from logd.storage import real_files
from logd.storage.real_files import RealFiles


@pytest.fixture
def synced(monkeypatch):
    """The inodes that the kernel has synced."""
    inodes = []

    def watching(sync):
        def call(descriptor, *command):
            sync(descriptor, *command)
            inodes.append(os.fstat(descriptor).st_ino)

        return call

    for module, name in ((os, "fsync"), (os, "fdatasync"), (fcntl, "fcntl")):
        if hasattr(module, name):
            monkeypatch.setattr(module, name, watching(getattr(module, name)))
    # The calls are chosen at import.
    chosen = runpy.run_path(files.__file__)
    for name in ("sync", "sync_data"):
        assert getattr(real_files, name) is getattr(files, name)
        monkeypatch.setattr(real_files, name, chosen[name])
    return inodes


def test_a_file_is_synced(tmp_path, synced):
    (tmp_path / "segment").write_bytes(b"")
    file = RealFiles(tmp_path).open("segment")
    file.pwrite([b"record"], 0)
    file.sync()
    file.close()
    assert (tmp_path / "segment").stat().st_ino in synced


def test_a_folder_is_synced(tmp_path, synced):
    (tmp_path / "log").mkdir()
    RealFiles(tmp_path).sync_dir("log")
    assert (tmp_path / "log").stat().st_ino in synced
