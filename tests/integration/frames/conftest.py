import re

import pytest
from logd_client import Admin

from logd.testing import serve


@pytest.fixture(scope="package")
def node():
    with serve(schema_registry=True) as served:
        yield served


@pytest.fixture
def admin(node):
    with Admin(node.grpc) as admin:
        yield admin


@pytest.fixture
def topic(request, admin):
    name = re.sub(r"\W", "_", request.node.name)
    admin.create_topic(name, partitions=3)
    return name
