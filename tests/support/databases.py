"""Fixtures with real databases. Import them into a conftest.py."""

import os

import pytest

from tools import postgres as launcher


@pytest.fixture(scope="session")
def postgres():
    """One server for the tests of a process. Who stops it must start it again."""
    if launcher.find() is None:
        if os.environ.get("CI"):
            pytest.fail(launcher.MISSING)
        pytest.skip(f"{launcher.MISSING}: ONLY SQLITE IS TESTED")
    with launcher.serve() as server:
        yield server


@pytest.fixture
def pooler(postgres):
    """Turns a URL of `postgres.new_database()` into one through PgBouncer in transaction mode."""
    if launcher.find_pooler() is None:
        if os.environ.get("CI"):
            pytest.fail(launcher.POOLER_MISSING)
        pytest.skip(f"{launcher.POOLER_MISSING}: NO POOLER IS TESTED")
    with postgres.pooler() as port:
        yield lambda url: url.replace(f":{postgres.port}/", f":{port}/")


@pytest.fixture(params=["sqlite", "postgres"])
def database_url(request, tmp_path):
    """The URL of an empty database of each kind."""
    if request.param == "sqlite":
        return f"sqlite:///{tmp_path}/test.db"
    return request.getfixturevalue("postgres").new_schema()
