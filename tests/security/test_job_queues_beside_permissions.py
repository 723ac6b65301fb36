"""A new job queue takes no right from an imported user, and gives it none over the jobs."""

from operator import methodcaller as call

import pytest
from logd_client import Acl, Admin, InvalidRequestError

from logd.testing import serve
from tests.support.limited_users import (
    PASSWORD,
    answer,
    channel_of,
    declare,
    imported,
    permission,
    publish,
    user,
)
from tests.support.quorum import wait_for

WITH_ALTERNATE = call("exchange_declare", "detour", arguments={"alternate-exchange": ""})
TO_DEFAULT, TO_JOBS = {"dead-letter-exchange": ""}, {"dead-letter-routing-key": "jobs"}


class Shop:
    """A secured node with the user `shop`, who has every permission in `/`."""

    def __init__(self, node, admin, own):
        self.node, self.admin, self.own = node, admin, own

    def do(self, *calls, name="shop"):
        assert answer(self.node.amqp, name, *calls, vhost="/") == 200

    def create_jobs(self, **config):
        self.admin.create_topic("jobs", partitions=1, config={"queue": "true", **config})

    def jobs(self):
        with channel_of(self.node.amqp, "admin", "/") as channel:
            return channel.queue_declare("jobs", passive=True).method.message_count

    def await_message(self, queue):
        with channel_of(self.node.amqp, "admin", "/") as channel:
            assert next(channel.consume(queue, auto_ack=True, inactivity_timeout=60))[0]


@pytest.fixture
def shop(tmp_path):
    (file := tmp_path / "password").write_text(PASSWORD, encoding="utf-8")
    login = {"sasl_plain_password": PASSWORD}
    with (
        serve({"security.admin_password_file": str(file)}) as node,
        Admin(node.grpc, sasl_plain_username="admin", **login) as admin,
        Admin(node.grpc, sasl_plain_username="shop", **login) as own,
    ):
        users = [user("shop", tags=["policymaker"])]
        imported(admin, users=users, permissions=[permission("shop", vhost="/")])
        yield Shop(node, admin, own)


def test_an_application_goes_on_as_before(shop):
    for step in (shop.create_jobs, lambda: None):
        shop.do(
            call("exchange_declare", "jobs", arguments={"alternate-exchange": ""}),
            call("exchange_declare", "jobs", passive=True),
            call("exchange_declare", "front", arguments={"alternate-exchange": "jobs"}),
            call("exchange_bind", "jobs", "front"),
            declare("retry", ""),
            declare("mailer", "jobs", "jobs"),
            call("queue_bind", "mailer", "jobs", "jobs"),
            publish("jobs", "jobs"),
            call("exchange_delete", "jobs"),
        )
        shop.own.set_policy("retries", "^retry", TO_DEFAULT)
        step()
    assert shop.jobs() == 0


def test_an_alternate_exchange_leads_to_jobs_only_with_a_rule(shop):
    shop.do(WITH_ALTERNATE, declare("own"))
    shop.create_jobs()
    shop.do(publish("detour", "jobs"), name="admin")
    shop.do(publish("detour", "jobs"), publish("detour", "own", headers={"BCC": ["jobs"]}))
    shop.await_message("own")
    assert shop.jobs() == 1
    shop.admin.create_acls([Acl("User:shop", "WRITE", "TOPIC", "amq.default")])
    shop.do(publish("detour", "jobs"))
    assert shop.jobs() == 2


@pytest.mark.parametrize(
    ("arguments", "policy"),
    [
        ([""], None),
        (["detour"], None),
        (["detour", "jobs"], None),
        ([], TO_DEFAULT),
        ([""], TO_JOBS),
    ],
)
def test_dead_letters_that_a_user_steers_become_no_jobs(shop, arguments, policy):
    shop.do(
        WITH_ALTERNATE, declare("source", *arguments), call("queue_bind", "source", "amq.fanout")
    )
    if policy:
        shop.own.set_policy("steer", "^source$", policy)
    shop.create_jobs()
    shop.do(publish("amq.fanout", "jobs", expiration="0"))
    shop.do(publish("amq.fanout", "other", expiration="0", headers={"CC": ["jobs"]}))
    source = shop.admin.queue("source")
    wait_for("both are routed", lambda: source.counts().failed == 2 or shop.jobs())
    assert shop.jobs() == 0


@pytest.mark.parametrize("by_policy", [False, True])
def test_an_operator_can_send_dead_letters_to_jobs(shop, by_policy):
    shop.create_jobs()
    shop.do(declare("source") if by_policy else declare("source", "", "jobs"), name="admin")
    if by_policy:
        shop.admin.set_policy("steer", "^source$", TO_DEFAULT | TO_JOBS)
    shop.do(publish("", "source", expiration="0"))
    shop.await_message("jobs")


def test_the_target_of_dead_letters_does_not_become_a_job_queue(shop):
    shop.do(declare("source", "", "jobs"))
    with pytest.raises(InvalidRequestError, match="queue 'source' sends dead letters"):
        shop.create_jobs()
    shop.own.set_policy("steer", "^later$", TO_DEFAULT | TO_JOBS)
    with pytest.raises(InvalidRequestError, match="policy 'steer' sends dead letters"):
        shop.create_jobs()
    shop.create_jobs(**{"queue.kind": "amqp"})
    shop.admin.delete_topic("jobs")
    shop.admin.create_acls([Acl("User:shop", "WRITE", "TOPIC", "jobs")])
    shop.create_jobs()
