"""The short form of the move, and the standby, between two secured nodes."""

import pytest

from tests.acceptance.mirror_guide.move import GROUP, Move
from tests.acceptance.mirror_guide.operating import Operator
from tests.acceptance.mirror_guide.shop import ORDERS
from tests.acceptance.mirror_guide.sites import SecuredLogd, running

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(600)]


@pytest.fixture
def east(tmp_path):
    with running(SecuredLogd(tmp_path / "east", 1)) as site:
        yield site


@pytest.fixture
def west(tmp_path):
    with running(SecuredLogd(tmp_path / "west", 1)) as site:
        yield site


@pytest.fixture
def operator(tmp_path, east, west):
    with Operator(tmp_path, east=east, west=west) as operator:
        operator.follow("A standby cluster")
        yield operator


def test_the_guide_moves_a_shop_through_kills(operator, east, west):
    operator.replacements["kafka:9093"] = east.cluster.kafka
    operator.replacements["source.properties"] = "east.properties"
    move = Move(operator, east, west)
    with move.under_way():
        move.kill_mirror()
        move.wait_for_progress()
        for site in east, west:
            site.cluster.kill()
            site.cluster.start_missing()
        move.wait_for_progress()
    assert move.check()


def test_a_standby_takes_over_and_hands_back(operator, east, west):
    east.create(ORDERS, 1)
    east.write(ORDERS, [b"a", b"b"])
    assert east.consume(GROUP, ORDERS, 1) == [b"a"]
    operator.follow("Keep the standby current")
    operator.wait_for_copy(ORDERS)
    operator.wait_for_group(GROUP, "copied")
    operator.stop_mirror()
    east.write(ORDERS, [b"never copied"])

    with east.without_leader(ORDERS):
        operator.follow("Failover")
        west.write(ORDERS, [b"c", b"d"])
        assert west.consume(GROUP, ORDERS, 2) == [b"b", b"c"]

    operator.follow("Failback")
    operator.wait_for_copy(ORDERS)
    operator.stop_mirror()
    west.write(ORDERS, [b"e"])
    operator.follow("Switch back")
    east.write(ORDERS, [b"f"])
    assert east.consume(GROUP, ORDERS, 3) == [b"d", b"e", b"f"]

    operator.follow("Keep the standby current")
    operator.wait_for_copy(ORDERS)
    operator.wait_for_group(GROUP, "copied")
    assert west.records(ORDERS) == east.records(ORDERS)
    assert b"".join(west.values(ORDERS)) == b"abcdef"
