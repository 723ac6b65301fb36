import pytest

from logd.storage import tier_objects


@pytest.fixture
def small_objects(monkeypatch):
    """Many objects and blocks for few records."""
    monkeypatch.setattr(tier_objects, "OBJECT_BYTES", 4_000)
    monkeypatch.setattr(tier_objects, "BLOCK_BYTES", 1_000)
