"""What `logd cluster clients --totals` says about the nodes that it does not list."""

from unittest.mock import Mock

import pytest
from logd_client import ClientListing, ClientTotal, NodeLoad

from logd.cli.views import client_view


@pytest.mark.parametrize(("limit", "is_named"), [(0, True), (2, True), (1, False)])
def test_an_older_node_is_named_unless_the_limit_may_hide_its_rows(monkeypatch, limit, is_named):
    monkeypatch.setattr(client_view, "emit", Mock())
    nodes = NodeLoad(1, 1, 0.0), NodeLoad(2, 1, 0.0), NodeLoad(3, 0, 0.0)
    found, notes = ClientListing(nodes, (), (ClientTotal(1, "", "shop", 1, 1),)), []
    client_view.emit_totals(Mock(say=notes.append), found, limit)
    assert notes == ["node 2 has no totals; 0.4.0 and before keep none"] * is_named
