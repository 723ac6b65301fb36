"""Which settings `logd queue describe` shows."""

from tests.integration.cli.test_queues import app, cli, queue

__all__ = ["app", "cli", "queue"]


def test_the_table_leaves_out_amqps_settings_until_one_is_set(queue, cli):
    queue.counts()
    table = cli("describe Q")
    assert "queue.per_key" in table and "queue.overflow" not in table
    assert "queue.overflow" in cli("describe Q -F wide")
    assert cli("describe Q -F json")["config"]["queue.overflow"] == "reject-publish"
    cli(f"create {queue.name}-short -c queue.max_length=5")
    assert "queue.overflow" in cli(f"describe {queue.name}-short")
