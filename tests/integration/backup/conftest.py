import pytest

from logd.backups import creating, log_writer
from tests.integration.backup.rig import Backups


@pytest.fixture
def backups(tmp_path):
    return Backups(tmp_path / "backups")


@pytest.fixture
def small_steps(monkeypatch):
    """Many calls and chunks for few records."""
    monkeypatch.setattr(creating, "READ_BYTES", 400)
    monkeypatch.setattr(creating, "CHUNK_BYTES", 1_000)
    monkeypatch.setattr(log_writer, "WRITE_BYTES", 400)
