"""Syncs reach the kernel. Only root can show that they reach the disk, by a power loss."""

import os

import pytest

from logd.storage.real_files import RealFiles


@pytest.fixture
def synced(monkeypatch):
    """The inodes that the kernel has synced."""
    inodes = []

    def watching(sync):
        def call(descriptor):
            sync(descriptor)
            inodes.append(os.fstat(descriptor).st_ino)

        return call

    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, watching(getattr(os, name)))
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
