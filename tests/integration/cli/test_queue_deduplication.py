"""The options and the command for deduplication, on a real node."""

from tests.integration.cli.test_queues import app, cli, queue

__all__ = ["app", "cli", "queue"]


def test_a_deduplication_id_is_held_shown_and_released(queue, cli):
    add = "add Q digest --dedup d --dedup-ttl 1h --delay 1h"
    assert cli(f"{add} --id first") == "first\n"
    assert cli(f"{add} -F json") == {"queue": queue.name, "id": "first", "deduplicated": True}
    assert cli(f"{add} --id second --dedup-mode replace --dedup-mode extend") == "second\n"
    assert cli("jobs Q --state delayed -F name") == cli("dedup Q d") == "second\n"
    cli("dedup Q d --release")
    cli("dedup Q d", 4, "holds the deduplication id 'd'")
    cli("dedup Q d --release", 4, "holds the deduplication id 'd'")
    cli("add Q digest --dedup-ttl 1h", 2, "need --dedup")
    cli("add Q digest --dedup d --dedup-mode extend", 2, "without a ttl")


def test_a_retry_tells_of_the_jobs_whose_id_is_held(queue, cli):
    for _ in range(3):
        queue.add("sync", deduplication="d").cancel()
    assert cli("retry Q --limit 3 -F json", 0, "2 jobs not retried")["retried"] == 1
