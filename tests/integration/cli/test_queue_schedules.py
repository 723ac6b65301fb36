"""The commands for schedules, held jobs and cancel, on a real node."""

from tests.integration.cli.test_queues import app, cli, fail, queue
from tests.support.quorum import wait_for

__all__ = ["app", "cli", "queue"]

#: 2100-01-01T07:00:00Z
TICK_MS = 4_102_470_000_000


def test_a_schedule_from_its_declaration_to_its_removal(queue, cli):
    timing = "--cron '0 8 * * *' --tz Europe/Berlin --start 2100-01-01T00:00Z --missed skip"
    cli(f"""schedule Q 'a\x1b[2J' export '{{"cents": 1.50}}' {timing}""")
    assert queue.schedules()[0].raw_data == b'{"cents":1.50}'
    (found,) = [each for each in cli("schedules -F json") if each["queue"] == queue.name]
    assert (found["next_ms"], found["missed"], found["every_ms"]) == (TICK_MS, "skip", None)
    cli("schedule Q b export --cron '0 8 * * 9'", 2, "0 8 * * 9")
    queue.schedule("b", "export", every=5_400, start=queue.schedules()[0].next)
    _, first, second = (line.split("\t") for line in cli("schedules Q").splitlines())
    assert (first[1].isprintable(), first[-1]) == (True, "2100-01-01T07:00:00.000Z")
    assert second[1:6] == ["b", "export", "-", "-", "90m"]
    assert cli("unschedule Q nope b -F json", 4, "no schedule 'nope'")["removed"] == 1


def test_a_held_job_is_listed_shown_and_cancelled(queue, cli):
    queue.add_many([queue.job("total", id="root").after(queue.job("part", id="leaf"))])
    assert cli("jobs Q --state held -F name") == "root\n"
    assert f"leaf\t{queue.name}\t-\tpending" in cli("show Q root")
    assert cli("cancel Q root -F json")["cancelled"] == 1
    shown = cli("show Q root -F json")
    assert (shown["reason"], shown["children"][0]["id"]) == ("cancelled", "leaf")
    cli("cancel Q root", 1, "has ended")


def test_a_schedule_is_run_and_failures_are_counted_and_discarded(queue, cli):
    queue.schedule("b", "export", cron="0 8 29 2 *")
    cli(f"cancel Q {cli('run Q b')}")
    cli("run Q nope", 4, "no schedule 'nope'")
    fail(queue, a="E: it's\x1b", b="E: it's\x1b", c="E: it's")
    jobs, *_, where = cli("failures Q").splitlines()[1].split("\t")
    assert (jobs, cli(f"discard Q {where} -F json")["discarded"]) == ("2", 2)
    assert cli("failures Q --by type -F json")["counted"] == 2
    cli("discard Q", 2, "either ids or --where")


def test_a_message_is_routed_and_published(node, queue):
    routed = node.out("exchange", "route", "amq.default", queue.name, "-F", "name")
    assert routed.decode() == f"{queue.name}\n"
    assert node.run("exchange", "publish", "amq.topic", "nowhere", "x").returncode == 1
    node.run("exchange", "publish", "amq.default", queue.name, "-", stdin=b"\xff")
    assert [job.record.value for job in queue.jobs("waiting")] == [b"\xff"]


def test_skipped_ticks_are_shown(queue, cli):
    queue.schedule("s", "export", every=1, overlap="skip")
    wait_for("a tick is skipped", lambda: queue.schedules()[0].skipped)
    assert cli("schedules Q").splitlines()[0].lower().endswith("skipped")
    assert cli("describe Q -F json")["skipped_ticks"]["s"] >= 1
    queue.unschedule("s")
