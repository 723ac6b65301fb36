import pytest

from tests.support.bullmq import build


@pytest.fixture(scope="session", autouse=True)
def built():
    build()
