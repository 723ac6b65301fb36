"""Fixtures of the checks that read the whole tree."""

import pytest

from tests.architecture.sources import text_files


@pytest.fixture(scope="package", autouse=True)
def _forget_the_sources():
    """Drop the cached syntax trees, which slow every garbage collection of later tests."""
    yield
    text_files.cache_clear()
