"""`logd queue move`, and `queue create` with AMQP's names, on a real node."""

import contextlib
import json
import signal
import uuid

import pika
import pytest
from logd_client import Admin, App, Producer

from logd.cli.actions.move import BATCH_MESSAGES, Move
from logd.model.vhosts import full_name
from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ

TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}


@pytest.fixture(scope="module")
def served():
    with serve() as node:
        yield node


class Host:
    """A virtual host of one test. In commands, `@q` is its queue `q`."""

    def __init__(self, served, folder, stack):
        self.vhost = uuid.uuid4().hex
        where = pika.ConnectionParameters(*served.amqp.split(":"), self.vhost)
        self.channel = stack.enter_context(pika.BlockingConnection(where)).channel()
        self.admin = stack.enter_context(Admin(served.grpc))
        self.app = stack.enter_context(App(served.grpc))
        self.producer = stack.enter_context(Producer(served.grpc))
        self.shell = Shell(clean_environ(folder) | {"LOGD_BOOTSTRAP": served.grpc})

    def name(self, queue):
        return full_name(self.vhost, queue)

    def cli(self, line, code=0, says=""):
        done = self.shell.run("queue", *line.replace("@", self.name("")).split(), "-F", "json")
        assert (done.returncode, says in done.stderr.decode()) == (code, True), done.stderr
        return json.loads(done.stdout or "null")

    def declare(self, queue, bodies=(), **arguments):
        self.channel.queue_declare(queue, durable=True, arguments=arguments)
        self.publish(queue, bodies)

    def publish(self, queue, bodies, **properties):
        for body in bodies:
            self.channel.basic_publish("", queue, body, pika.BasicProperties(**properties))
        self.waiting(queue)

    def waiting(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.message_count

    def until(self, condition):
        for _ in range(6_000):
            if condition():
                return
            self.channel.connection.sleep(0.01)
        raise AssertionError("the state did not come")

    def reject_all(self, queue):
        count, before = self.waiting(queue), self.waiting("dead")
        for _ in range(count):
            self.channel.basic_reject(self.channel.basic_get(queue)[0].delivery_tag, requeue=False)
        self.until(lambda: self.waiting("dead") == before + count)

    def bodies(self, queue):
        return [j.record.value.decode() for j in self.admin.queue(self.name(queue)).jobs("waiting")]


@pytest.fixture
def host(served, tmp_path):
    with contextlib.ExitStack() as stack:
        made = Host(served, tmp_path, stack)
        made.declare("dead")
        yield made


@pytest.mark.parametrize("size", [10, 65_080, 120_000])
def test_a_dead_letter_returns_with_its_route_and_properties(host, size):
    host.declare("q", **TO_DEAD)
    host.channel.queue_bind("q", "amq.topic", "order.#")
    sent = pika.BasicProperties(message_id="m", priority=3, headers={"trace": "t" * size})
    host.channel.basic_publish("amq.topic", "order.paid", b"\xff", sent)
    for _ in range(2):
        host.reject_all("q")
        host.cli("retry @dead", says=f"logd queue move {host.name('dead')}")
        assert host.cli("move @dead")["targets"] == {host.name("q"): 1}
    method, got, body = host.channel.basic_get("q")
    assert (method.exchange, method.routing_key, body) == ("amq.topic", "order.paid", b"\xff")
    assert got.headers["x-death"][0]["count"] == 2
    got.headers = {name: value for name, value in got.headers.items() if "death" not in name}
    assert vars(got) == vars(sent)


def test_what_cannot_move_stays_and_holds_up_nothing_else(host):
    host.publish("dead", "x", headers={"x-death": [{"queue": 7}]})
    for queue, bodies in [("gone", "g"), ("a", "123"), ("b", "45")]:
        host.declare(queue, bodies, **TO_DEAD)
        host.reject_all(queue)
    host.channel.queue_delete("gone")
    planned = host.cli("move @dead -n 4 --dry-run", 4, "no header x-death")
    assert host.waiting("dead") == 7
    assert host.cli("move @dead -n 4", 4, "no durable queue") == planned | {"dry_run": False}
    assert ["".join(host.bodies(each)) for each in ("a", "b", "dead")] == ["123", "4", "xg5"]


@pytest.mark.parametrize("overflow", ["drop-head", "reject-publish"])
@pytest.mark.parametrize("limit", ["x-max-length", "x-max-length-bytes"])
def test_a_full_target_drops_nothing(host, limit, overflow):
    host.declare("q", "a", **{limit: 3, "x-overflow": overflow})
    host.publish("dead", "bcde")
    for option in ("--dry-run", ""):
        assert host.cli(f"move @dead --to @q {option}", 1, "is full")["left"] == 2
    assert (host.bodies("q"), host.bodies("dead")) == ([*"abc"], [*"de"])


def test_the_limit_of_a_policy_counts(host):
    host.declare("q")
    host.admin.set_policy("short", "^q$", {"max-length": 1}, vhost=host.vhost)
    host.publish("dead", "ab")
    host.cli("move @dead --to @q", 1, "is full")
    assert (host.bodies("q"), host.bodies("dead")) == (["a"], ["b"])


def test_a_job_of_a_schedule_stays(host):
    host.declare("q")
    host.producer.send_and_wait(host.name("dead"), b"{}", headers={"logd-schedule": b"nightly"})
    assert host.cli("move @dead --to @q", 1, "a flow or a schedule")["moved"] == 0


def test_consumers_make_room_in_a_short_target(host):
    host.declare("q", **{"x-max-length": 2})
    host.publish("dead", "abcdefg")
    got = []
    host.channel.basic_consume("q", lambda *each: got.append(each[3]), auto_ack=True)
    host.cli("move @dead --to @q")
    host.until(lambda: b"".join(got) == b"abcdefg")


@pytest.mark.parametrize("kind", [{"x-max-priority": 9}, {"x-queue-type": "quorum"}])
def test_priorities_count_as_the_target_has_them(host, kind):
    host.declare("from", **{"x-max-priority": 5})
    host.declare("q", **kind)
    for queue, priority in [("from", 1), ("q", 2), ("from", 3), ("q", 4)]:
        host.publish(queue, str(priority), priority=priority)
    host.cli("move @from --to @q")
    assert host.bodies("q") == [*"4321"]


def test_messages_that_come_back_move_once(host):
    count = 2 * BATCH_MESSAGES + 1
    host.declare("q", "m" * count, **TO_DEAD, **{"x-message-ttl": 0})
    host.until(lambda: host.waiting("dead") == count)
    assert host.cli("move @dead")["moved"] == count
    host.until(lambda: host.waiting("dead") == count)


def test_a_killed_move_loses_and_repeats_nothing(host):
    bodies = [str(number) for number in range(5 * BATCH_MESSAGES)]
    host.declare("q")
    host.publish("dead", bodies)
    with host.shell.start("queue", "move", host.name("dead"), "--to", host.name("q")) as process:
        try:
            host.until(lambda: host.waiting("q"))
        finally:
            process.send_signal(signal.SIGKILL)
    host.cli("move @dead --to @q")
    assert (host.bodies("q"), host.bodies("dead")) == (bodies, [])


class Interrupting:
    """A producer whose program ends when its second record is stored."""

    def __init__(self, producer):
        self.producer, self.sent = producer, 0

    def send(self, *arguments, **options):
        self.producer.send(*arguments, **options).result()
        self.sent += 1
        if self.sent == 2:
            raise KeyboardInterrupt


def test_jobs_keep_their_options_and_are_copied_once(host):
    host.cli("create @old @new")
    old, new = (host.app.queue(host.name(each)) for each in ("old", "new"))
    old.add("first", id="own", key="k")
    old.add("second", priority=2)
    old.add("rival", id="taken", priority=3)
    old.add("later", delay=3_600)
    new.add("holder", id="taken")
    with pytest.raises(KeyboardInterrupt):
        Move(host.admin, old.name, new.name).run(Interrupting(host.producer), None, print)
    assert (old.counts().waiting, new.counts().waiting) == (3, 3)
    host.cli("move @old --to @new", 1, "another job of the target has the id")
    jobs = [(job.name, job.priority) for job in new.jobs("waiting")]
    assert jobs == [("holder", 0), ("first", 0), ("second", 2)]
    assert new.get("own").record.key == b"k"
    assert host.cli("move @old", 1, "also has 1 delayed")["left"] == 1


def test_a_dead_job_returns_as_a_job(host):
    host.declare("q", **TO_DEAD)
    queue = host.app.queue(host.name("q"))
    queue.add("task", {"n": 1}, id="own", priority=4)
    before = queue.get("own").record
    host.reject_all("q")
    host.until(lambda: not queue.counts().failed)
    host.cli("move @dead")
    after = queue.get("own").record
    assert (after.value, after.headers[:-1]) == (before.value, before.headers)


def test_dead_letters_pass_those_that_are_too_large(host):
    host.declare("q", ["a", "m" * 2_000_000, "b", "m" * 2_000_000, "c"], **TO_DEAD)
    host.reject_all("q")
    host.cli("move @dead", 1, "2 messages left")
    assert host.bodies("q") == ["a", "b", "c"]
    host.admin.alter_topic_config(host.name("q"), {"max.message.bytes": "17MiB"})
    assert host.cli("move @dead")["moved"] == 2


def test_a_refused_move_copies_nothing(host):
    host.publish("dead", ["m" * 2_000, "small"])
    host.cli("create @q -c max.message.bytes=1KiB")
    host.admin.create_topic(host.vhost)
    host.cli("move @dead --to @qq", 4, "did you mean")
    host.cli("move @dead --to @dead", 2, "names the source")
    host.cli("move @dead --to @q -X acks=0", 2, "acks=all")
    host.cli(f"move @dead --to {host.vhost}", 1, "not a queue")
    host.cli("move @dead --to @q", 1, "-c max.message.bytes=")
    host.cli("create @kept -c deletion.protection=true")
    host.publish("kept", "m")
    host.cli("move @kept --to @q", 1, "protected")
    assert [host.waiting(each) for each in ("dead", "kept", "q")] == [2, 1, 0]


def test_a_created_queue_is_the_one_that_a_client_declares(host):
    host.cli("create @mail:high --dry-run")
    host.cli("create @mail:high mail:low")
    host.cli("create mail:low", 4, "already exists")
    host.declare("mail:high", "m")
    assert host.cli("move @mail:high --to mail:low")["moved"] == 1
    host.cli("create @wide -p 2", 1, "cannot have 2 partitions")
    for name in ("@", "@amq.own", "amq.vhost/shop", "n" * 256):
        host.cli(f"create {name}", 1, "cannot name a queue")
