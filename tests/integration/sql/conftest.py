import pytest
from logd_client import Admin, Producer
from logd_client.sql import Database

from logd.testing import serve
from tests.support.databases import database_url, pooler, postgres  # noqa: F401


@pytest.fixture
def db(database_url):  # noqa: F811
    with Database(database_url) as database:
        with database.transaction() as tx:
            tx.execute("CREATE TABLE effects (what TEXT)")
        yield database


@pytest.fixture(scope="session")
def address():
    with serve({"auto.create.topics.enable": False}) as node:
        yield node.grpc


@pytest.fixture
def admin(address):
    with Admin(address) as client:
        yield client


@pytest.fixture
def topic(admin, logd_prefix):
    admin.create_topic(f"{logd_prefix}t", partitions=1)
    return f"{logd_prefix}t"


@pytest.fixture
def producer(address):
    with Producer(address) as client:
        yield client
