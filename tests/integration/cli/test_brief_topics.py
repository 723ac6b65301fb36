"""The brief list of topics, for callers that ask often."""

from logd_client import Admin


def test_a_brief_list_has_the_offsets_and_only_the_topics_own_settings(node):
    node.out("topic", "create", "orders", "-c", "retention.ms=3600000")
    node.out("topic", "create", "plain")
    node.out("produce", "orders", "-p", "0", stdin=b"a\nb\n")
    with Admin(node.environ["LOGD_BOOTSTRAP"]) as admin:
        orders, plain = admin.list_topics(brief=True)
        full, _ = admin.list_topics()
    assert (orders.config, plain.config) == ({"retention.ms": "3600000"}, {})
    assert orders.partitions[0].end_offset == 2
    assert (bool(orders.durability), bool(full.durability)) == (False, True)
    assert full.config["cleanup.policy"] == "delete"
