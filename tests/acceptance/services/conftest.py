"""Two clusters of one node, which the tests of a module share: for inputs, and for outputs."""

import contextlib

import pytest

from tests.acceptance.services.deployment import Deployment
from tests.support.nodes import RealNode


@pytest.fixture(scope="module")
def shared_nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("services")
    with RealNode(folder / "source") as source, RealNode(folder / "sink") as sink:
        yield source, sink


def running(node):
    return node if node.alive else node.start()


@pytest.fixture
def source(shared_nodes):
    return running(shared_nodes[0])


@pytest.fixture
def sink(shared_nodes):
    return running(shared_nodes[1])


@pytest.fixture
def deploy(source, sink, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda **options: stack.enter_context(Deployment(source, sink, tmp_path, **options))
