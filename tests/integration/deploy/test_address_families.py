"""The wildcard address of the manifests."""

import socket

import pytest

from logd.node.network.reserved_ports import socket_for
from tests.integration.deploy.manifests import FOLDER


@pytest.mark.parametrize("lacks_ipv6", [False, True])
def test_it_takes_ipv4_with_and_without_ipv6(lacks_ipv6, monkeypatch):
    if lacks_ipv6:
        monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: False)
    made, place = socket_for(socket.AF_INET6, ("::", 0, 0, 0))
    with made:
        made.bind(place)
        made.listen()
        socket.create_connection(("127.0.0.1", made.getsockname()[1])).close()
        assert (made.family == socket.AF_INET6) == socket.has_dualstack_ipv6()


def test_no_manifest_listens_on_ipv4_alone():
    assert not [each.name for each in FOLDER.iterdir() if "0.0.0.0" in each.read_text()]
