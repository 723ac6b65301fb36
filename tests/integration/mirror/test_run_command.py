"""`logd mirror run` and `status`, from a second logd node."""

import pytest

from tests.integration.mirror.clusters import two_clusters
from tests.support.quorum import PATIENCE_S, wait_for


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    with two_clusters(tmp_path_factory.mktemp("mirror")) as clusters:
        yield clusters


def test_a_move_follows_the_source_and_ends_with_writable_topics(both):
    old, new = both.old, both.new
    old.create("move", "abcd")
    old.create("remove", "x")
    old.admin.delete_records("move", {0: 1})
    old.commit("movers", "move", 3)
    with both.mirror("move.*") as mirror:
        both.wait_copied(mirror, "move")
        mirror.wait_ready()
        assert "logd mirror finish" in new.write("move", "x", code=1)
        old.admin.alter_topic("move", partitions=2, set_config={"retention.ms": 10**10})
        old.write("move", "e", partition=1)
        old.create("move.eu", "f")
        both.wait_copied(mirror, "move", "move.eu")
        assert "10000000000" in new.run("topic describe move -F json")[0]
        new.admin.alter_topic("move", set_config={"retention.ms": 1_000})
        line = "move: set retention.ms=10000000000, as on the source"
        wait_for("both changes are logged", lambda: mirror.log.read_text().count(line) == 2)
        wait_for("the position is copied", lambda: new.position("movers", "move") == 3)
        wait_for("the lag is reported", lambda: both.status("move")["lag"] == 0)
        wait_for("the lag is exported", lambda: mirror.metric("lag_records", "move") == 0)
        table = new.run(f"mirror status {both.source} --topic move -F wide")[0]
        assert "move\t0\t4\t4\t0" in table
        assert "movers\tmove\tcopied" in table
        both.finish("move")
        new.write("move", "g")
        mirror.wait_logged("move is finished")
        old.write("move.eu", "h")
        both.wait_copied(mirror, "move.eu")
        mirror.stop()
    assert "ERROR" not in mirror.log.read_text()
    assert [new.read("move"), new.read("move", 1), new.read("move.eu")] == ["bcdg", "e", "fh"]
    assert both.status("move.eu")["state"] == "no mirror"
    new.run("topic describe remove", 4)


def test_a_dry_run_lists_what_is_copied_and_what_is_not(both):
    both.old.create("dry-new", "abc")
    both.old.commit("driers", "dry-new", 1)
    both.old.create("dry-taken")
    both.new.create("dry-taken")
    both.old.run("queue create dry-queue")
    found = both.new.json(f"mirror run {both.source} --topic dry-* --topic __.* --dry-run")
    assert [(each["topic"], each["action"], each["records"]) for each in found["topics"]] == [
        ("dry-new", "copy", 3),
        ("dry-queue", "skip", None),
        ("dry-taken", "skip", None),
    ]
    assert found["groups"] == ["driers"]
    both.new.run("topic describe dry-new", 4)


def test_what_cannot_be_mirrored_is_refused_at_the_start(both):
    both.old.create("taken", "old")
    both.new.create("taken", "new")
    both.old.commit("takers", "taken", 1)
    both.old.run("queue create jobs")
    for flags, code, text in [
        (f"{both.source} --topic taken", 4, "never overwrites"),
        (f"{both.source} --topic missing", 4, "no such topic"),
        (f"{both.source} --topic jobs", 2, "is a queue"),
        (f"{both.source} --topic __consumer_offsets", 2, "is internal"),
        (f"--from {both.new.node.kafka} --topic .*", 2, "this cluster itself"),
        ("--topic taken", 2, "--from"),
    ]:
        done = both.new.shell.process("mirror", "run", *flags.split())
        assert (done.returncode, text in done.stderr.decode()) == (code, True), done
    assert both.new.read("taken") == "new"
    both.old.run("topic describe missing", 4)


def test_a_second_mirror_ends_and_a_killed_one_is_replaced(both):
    both.old.create("twice", "a")
    with both.mirror("twice") as first:
        first.wait_ready()
        with both.mirror("twice") as second:
            assert second.process.wait(PATIENCE_S) == 4
        error = second.log.read_text().splitlines()[-1]
        assert "another mirror copies twice" in error
        assert f"pid {first.process.pid}" in error
        first.check_alive()
        first.kill()
        both.old.write("twice", "b")
        both.wait_copied(first.start(), "twice")
    assert both.new.read("twice") == "ab"


def test_a_trimmed_and_a_recreated_topic_stop_and_the_others_continue(both):
    old, new = both.old, both.new
    both.copied(trimmed="ab", again="ab", sound="ab")
    old.write("trimmed", "cde")
    new.commit("early", "trimmed", 2)
    old.admin.delete_records("trimmed", {0: 4})
    old.admin.delete_topic("again")
    old.create("again", "vwxyz")
    old.write("sound", "c")
    assert both.status("sound", both.source)["lag"] == 1
    for topic in ("trimmed", "again"):
        old.commit("late", topic, 5)
        assert both.status(topic, both.source)["state"] == "stopped"
    with both.mirror("trimmed", "again", "sound") as mirror:
        for topic in ("trimmed", "again"):
            both.wait_state(topic, "stopped")
            mirror.wait_logged(f"{topic} is stopped")
        old.commit("late", "sound", 1)
        wait_for("positions are copied", lambda: new.position("late", "sound") == 1)
        assert (new.position("late", "trimmed"), new.position("late", "again")) == (None, None)
        assert "created it again" in new.run("mirror status", 10)[0]
        assert "topic_stopped" in mirror.get("/readyz")[1]
        assert [mirror.metric("topic_stopped", each) for each in ("again", "sound")] == [1, 0]
        both.wait_copied(mirror, "sound")
        assert [new.read(each) for each in ("trimmed", "again", "sound")] == ["ab", "ab", "abc"]
        new.admin.delete_topic("again")
        new.run("group delete early -y")
        both.wait_copied(mirror, "again", "trimmed")
        wait_for(
            "status tells", lambda: "skipped 2 offsets" in str(both.status("trimmed")["problem"])
        )
        assert mirror.metric("skipped_offsets_total", "trimmed") == 2
        mirror.wait_ready()
    assert new.read("again") == "vwxyz"


def test_it_outlives_outages_of_both_sides(tmp_path):
    with two_clusters(tmp_path) as both:
        both.old.create("orders", "a")
        both.old.node.kill()
        both.new.node.kill()
        with both.mirror("orders") as mirror:
            mirror.wait_logged("will try again")
            both.new.node.start()
            both.old.node.start()
            for node in (both.old.node, both.new.node):
                mirror.wait_ready()
                node.kill()
                wait_for("it is not ready", lambda: "mirror_waiting" in mirror.get("/readyz")[1])
                assert mirror.get("/healthz")[0] == 200
                node.start()
                both.old.write("orders", "b")
                both.wait_copied(mirror, "orders")
            assert both.new.read("orders") == "abb"
            both.old.node.freeze()
            both.new.node.freeze()
            mirror.stop()


def test_a_finished_topic_that_is_deleted_is_not_copied_again(both):
    both.old.create("done", "a")
    with both.mirror("done") as mirror:
        both.wait_copied(mirror, "done")
        both.new.run("mirror finish --topic done --force")
        mirror.wait_logged("done is finished")
        both.new.admin.delete_topic("done")
        mirror.wait_logged("restart the mirror to copy it")
    both.new.run("topic describe done", 4)


def test_a_stopped_topic_stays_so_while_the_target_is_down(tmp_path):
    with two_clusters(tmp_path) as both:
        both.copied(gone="a", kept="a")
        both.old.admin.delete_topic("gone")
        with both.mirror("gone", "kept") as mirror:
            mirror.wait_logged("without the stopped topics")
            both.new.node.kill()
            mirror.wait_logged("kept is waiting: its leader")
        assert "gone is waiting" not in mirror.log.read_text()


def test_queues_and_finished_topics_are_skipped_without_an_alarm(both):
    old, new = both.old, both.new
    both.copied(s_done="a", s_going="a")
    new.run("mirror finish --topic s_done --force")
    old.run("queue create s_queue")
    status = f"mirror status {both.source} --topic s_.*"

    def states(found):
        return {it["topic"]: it["state"] for it in found["topics"] if not it["has_copy"]}

    with both.mirror("s_.*") as mirror:
        mirror.wait_ready()
        assert [it["topic"] for it in new.json(status)["skipped"]] == ["s_done", "s_queue"]
        assert mirror.metric("topic_skipped", "s_queue") == 1
        new.create("s_taken")
        old.create("s_taken", "a")
        old.create("unselected", "a")
        old.write("s_done", "b")
        for topic in "s_going", "s_taken", "unselected":
            old.commit("skippers", topic, 1)
        stopped = dict.fromkeys(("s_done", "s_taken"), "stopped")
        wait_for(
            "both are stopped", lambda: all(mirror.metric("topic_stopped", it) for it in stopped)
        )
        assert "topic_stopped" in mirror.get("/readyz")[1]
        assert states(new.json("mirror status --topic s_.*", 10)) == stopped
    old.create("s_new")
    assert states(new.json(status, 10)) == stopped | {"s_new": "no mirror"}
    table, warnings = new.run(status, 10)
    assert "skippers\ts_taken\tfailed" in table
    assert "'skippers' also reads topics that have no copy: unselected" in warnings


def test_a_topic_that_each_cluster_writes_is_an_alarm_only_if_it_is_named(both):
    both.copied(e_orders="a")
    both.old.create("e_beats", "abc")
    both.new.create("e_beats", "x")
    status = f"mirror status {both.source} --topic e_.*"
    with both.mirror("e_.*") as mirror:
        mirror.wait_ready()
        assert mirror.metric("topic_skipped", "e_beats") == 1
        table, said = both.new.run(status)
    assert [line.split()[0] for line in table.splitlines()] == ["TOPIC", "e_orders"]
    assert "e_beats is skipped: it has its own records" in said
    both.old.commit("listeners", "e_beats", 1)
    assert "listeners\te_beats\tfailed" in both.new.run(status)[0]
    with both.mirror("e_orders", "e_beats") as mirror:
        mirror.wait_logged("e_beats")
        wait_for("it is stopped", lambda: mirror.metric("topic_stopped", "e_beats"))
