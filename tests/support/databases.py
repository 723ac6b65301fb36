"""Fixtures with real databases. Import them into a conftest.py."""

import pytest

from tests.support.needs import need
from tools import postgres as launcher


@pytest.fixture(scope="session")
def postgres():
    """One server for the tests of a process. Who stops it must start it again."""
    need(launcher.find(), f"{launcher.MISSING}: ONLY SQLITE IS TESTED")
    with launcher.serve() as server:
        yield server


@pytest.fixture
def pooler(postgres):
    """Turns a URL of `postgres.new_database()` into one through PgBouncer in transaction mode."""
    need(launcher.find_pooler(), f"{launcher.POOLER_MISSING}: NO POOLER IS TESTED")
    with postgres.pooler() as port:
        yield lambda url: url.replace(f":{postgres.port}/", f":{port}/")


@pytest.fixture(params=["sqlite", "postgres"])
def database_url(request, tmp_path):
    """The URL of an empty database of each kind."""
    if request.param == "sqlite":
        return f"sqlite:///{tmp_path}/test.db"
    return request.getfixturevalue("postgres").new_schema()
