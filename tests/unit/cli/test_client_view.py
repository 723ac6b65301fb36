"""What `logd cluster clients --totals` says about the nodes that it does not list."""

import pytest
from logd_client import ClientListing, ClientTotal, NodeLoad

from logd.cli.options import Invocation
from logd.cli.views.client_view import emit_totals


@pytest.mark.parametrize(("limit", "is_named"), [(0, True), (2, True), (1, False)])
def test_an_older_node_is_named_unless_the_limit_may_hide_its_rows(capsys, limit, is_named):
    nodes = NodeLoad(1, 1, 0.0), NodeLoad(2, 1, 0.0), NodeLoad(3, 0, 0.0)
    emit_totals(Invocation(), ClientListing(nodes, (), (ClientTotal(1, "", "a", 1, 1),)), limit)
    notes = capsys.readouterr().err.splitlines()
    assert notes == ["node 2 has no totals; 0.4.0 and before keep none"] * is_named
