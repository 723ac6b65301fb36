"""Each client at each quota: accepted work finishes, a neighbour loses nothing, and draining ends
the refusal without an operator."""

import itertools
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from threading import Event

import pika
import pytest
from logd_client import Acl, Admin, Producer

from tests.acceptance.quotas import clients
from tests.acceptance.quotas.clients import PASSWORD, WORK_BYTES, Team
from tests.support.quorum import RealCluster, wait_for
from tests.support.samples import long_case

pytestmark = pytest.mark.timeout(600)

STORED, MEMORY, PRODUCE, CONSUME = "stored", "memory", "produce_rate", "consume_rate"
#: Pieces of work before the quota refuses. Their size is above it, even if they are compressed.
BACKLOG = 40
LIMIT = BACKLOG * WORK_BYTES // 3
#: They take four seconds or more at this rate, of which one passes as a burst.
RATE = BACKLOG * WORK_BYTES // 8
COLUMNS = {
    clients.LogdProducer: (STORED, PRODUCE),
    clients.LogdConsumer: (STORED, CONSUME),
    clients.LogdWorker: (STORED, PRODUCE, CONSUME),
    clients.Librdkafka: (STORED, PRODUCE, CONSUME),
    clients.PikaWithConfirms: (STORED, MEMORY, PRODUCE, CONSUME),
    clients.PikaWithoutConfirms: (STORED, MEMORY, PRODUCE, CONSUME),
    clients.Celery: (STORED, MEMORY, PRODUCE, CONSUME),
    clients.CeleryWithEarlyAcks: (STORED, MEMORY),
    clients.BullMq: (STORED, PRODUCE, CONSUME),
}
_teams = itertools.count()


def cells():
    """CI leaves out Celery, which it does not install, and the rates, which take their time."""
    for client, measures in COLUMNS.items():
        for measure in measures:
            is_cheap = measure in (STORED, MEMORY) and not issubclass(client, clients.Celery)
            marks = () if is_cheap else pytest.mark.long
            yield pytest.param(client, measure, id=f"{client.__name__}-{measure}", marks=marks)


@pytest.fixture(scope="module", params=[1, long_case(3)], ids=["one", "three"])
def cluster(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("quotas")
    (folder / "password").write_text(PASSWORD)
    settings = {
        "LOGD__SECURITY__ADMIN_PASSWORD_FILE": str(folder / "password"),
        "LOGD__LISTENERS__ADMIN": "",
    }
    made = RealCluster(folder, request.param, settings=settings)
    for node in made.nodes.values():
        node.with_kafka().with_amqp()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LOGD_SASL_USERNAME", "admin")
        patch.setenv("LOGD_SASL_PASSWORD", PASSWORD)
        with made:
            yield made
    for node in made.nodes.values():
        assert "Traceback" not in node.log_path.read_text()


def admit(admin, team):
    for role in ("web", "worker", "neighbour"):
        user = f"{team.name}-{role}"
        admin.create_user(user, PASSWORD)
        names = [("TOPIC", "*"), ("GROUP", "*"), ("TOPIC", f"amq.vhost/{team.name}/", "PREFIXED")]
        admin.create_acls([Acl(f"User:{user}", "ALL", *each) for each in names])


def set_quota(admin, team, measure):
    if measure == STORED:
        scopes = [{"topic": f"{team.name}.*"}, {"topic": f"amq.vhost/{team.name}/{team.name}.*"}]
    elif measure == MEMORY:
        scopes = [{"vhost": team.name}]
    else:
        scopes = [{"user": f"{team.name}-{role}"} for role in ("web", "worker")]
    for scope in scopes:
        admin.set_quota(**scope, **{measure: LIMIT if measure in (STORED, MEMORY) else RATE})
        team.callback(admin.delete_quota, **scope)


@contextmanager
def neighbour_of(team, admin):
    """It writes to a topic and to a durable queue of the same virtual host all the time."""
    name, stop = f"beside-{team.name}", Event()
    admin.create_topic(name, partitions=1)
    channel = team.channel("neighbour", 0)
    channel.queue_declare(name, durable=True)
    channel.confirm_delivery()

    def write():
        with Producer(team.bootstrap, **team.login("neighbour")) as producer:
            for number in itertools.count():
                assert producer.send_and_wait(name, b"x").offset == number
                channel.basic_publish("", name, b"%d" % number)
                if stop.wait(0.1):
                    return number + 1

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
    assert writing.result() == channel.queue_declare(name, passive=True).method.message_count


def check_shared_exchange(team, *, confirms):
    """A queue beside the full one gets every message of their exchange."""
    channel, name = team.channel("neighbour", 0), f"shared-{team.name}"
    channel.exchange_declare(name, "fanout")
    channel.queue_declare(name, durable=True)
    for queue in (name, team.work):
        channel.queue_bind(queue, name)
    if confirms:
        channel.confirm_delivery()
    for _ in range(50):
        with suppress(pika.exceptions.NackError):
            channel.basic_publish(name, "", clients.text())
    assert channel.queue_declare(name, passive=True).method.message_count == 50


@pytest.mark.parametrize(("client", "measure"), list(cells()))
def test_a_quota_loses_no_accepted_work(cluster, tmp_path, client, measure):
    name, numbers, accepted = f"team{next(_teams)}", itertools.count(), set()

    def is_accepted():
        if result := application.offer(number := next(numbers)):
            accepted.add(number)
        return result

    with (
        Admin(cluster.bootstrap) as admin,
        Team(name, cluster, tmp_path, is_durable=measure != MEMORY) as team,
    ):
        admit(admin, team)
        application = client(team, admin)
        with neighbour_of(team, admin):
            if measure in (PRODUCE, CONSUME):
                set_quota(admin, team, measure)
                began = time.monotonic()
                assert all(is_accepted() for _ in range(BACKLOG))
                sent = time.monotonic()
                assert application.drain(accepted) == accepted
                slowed_s = sent - began if measure == PRODUCE else time.monotonic() - sent
                assert slowed_s > 2, "the rate has not slowed it"
                return
            assert all(is_accepted() for _ in range(BACKLOG))
            set_quota(admin, team, measure)
            wait_for("the quota refuses new work", lambda: not is_accepted())
            if isinstance(application, clients.PikaWithConfirms):
                check_shared_exchange(team, confirms=application.confirms)
            assert application.drain(accepted) == accepted
            wait_for("the quota takes new work", is_accepted)
