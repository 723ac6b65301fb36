"""Which policy applies, what it overrides, and what a client's declaration is compared with."""

from dataclasses import replace

import pytest
from logd_wire.errors import InvalidRequestError

from logd.metadata import AlterTopic, ClusterImage, CreateTopic
from logd.metadata.replay import replay
from logd.metadata.snapshot import image_records
from logd.metadata.topology import DeletePolicy, SetPolicy
from logd.model import declarations
from logd.model.policies import Policy, checked_policy
from logd.rpc.peers.commands import decode_command, encode_command
from tests.support.topologies import Declarer

QUORUM = {"x-queue-type": "quorum"}


class Operator(Declarer):
    def policy(self, name, pattern, definition, vhost="/", **options):
        policy = checked_policy(vhost, name, pattern, definition, **options)
        return self.run(decode_command(encode_command(SetPolicy(policy, self.new_id()))))

    def config(self, name):
        return self.topology.queues[name].config

    def redeclare(self, name, arguments):
        settings = declarations.queue_settings(name, arguments, durable=True, auto_delete=False)
        declarations.check_same_queue(self.topology.queues[name], settings, durable=True)


@pytest.fixture
def cluster():
    cluster = Operator()
    yield cluster
    image = cluster.machine.image
    assert replay(ClusterImage(), image_records(image)) == image


@pytest.mark.parametrize("node", [None, 1], ids=["durable", "in memory"])
def test_only_the_highest_policy_applies_to_existing_and_later_queues(cluster, node):
    def limits():
        return {(it.config.max_length, it.config.ttl_ms) for it in cluster.topology.queues.values()}

    cluster.queue("a.old", node=node)
    cluster.policy("high", r"^a\.", {"max-length": 1})
    cluster.policy("low", "", {"max-length": 2, "message-ttl": 5}, priority=-1)
    cluster.policy("other", "", {"max-length": 3}, "shop", priority=9)
    cluster.queue("a.new", node=node)
    assert limits() == {(1, -1)}
    cluster.policy("high", "^b", {"max-length": 1})
    assert limits() == {(2, 5)}
    cluster.run(DeletePolicy("/", "low", cluster.new_id()))
    assert limits() == {(-1, -1)}
    assert cluster.queue("amq.vhost/shop/q", node=node).config.max_length == 3


@pytest.mark.parametrize(
    ("key", "declared", "by_policy", "field", "expected"),
    [
        ("max-length", 5, 0, "max_length", 0),
        ("message-ttl", 0, 5, "ttl_ms", 0),
        ("delivery-limit", -1, 5, "delivery_limit", 5),
        ("delivery-limit", 5, -1, "delivery_limit", 5),
        ("dead-letter-exchange", "", "x", "dead_letter_exchange", ""),
    ],
)
def test_the_lower_limit_and_the_declared_text_hold(
    cluster, *, key, declared, by_policy, field, expected
):
    cluster.queue("q", arguments := {f"x-{key}": declared, **QUORUM}, node=None)
    cluster.policy("p", "q", {key: by_policy})
    assert getattr(cluster.config("q"), field) == expected
    cluster.redeclare("q", arguments)
    with pytest.raises(InvalidRequestError, match="inequivalent"):
        cluster.redeclare("q", {f"x-{key}": by_policy})


def test_a_policy_passes_over_queues_of_another_type(cluster):
    cluster.policy("all", "", {"max-length": 1})
    cluster.policy("by key", "", {"delivery-limit": 2}, priority=1)
    cluster.policy("exchanges", "", {"max-length": 3}, priority=2, apply_to="exchanges")
    assert cluster.queue("c", {"x-queue-type": "undefined"}, node=None).policy.name == "all"
    assert cluster.queue("q", QUORUM, node=None).policy.name == "by key"


def test_job_queues_streams_and_protected_queues_are_spared(cluster):
    cluster.run(CreateTopic(cluster.new_id(), "stream"))
    cluster.run(CreateTopic(cluster.new_id(), "jobs", config={"queue": "true"}))
    cluster.run(AlterTopic("jobs", {**declarations.DECLARED, "queue.keep_failed": "0"}))
    cluster.queue("kept", node=None)
    cluster.run(AlterTopic("kept", {"deletion.protection": "true", "queue.keep_done": "5"}))
    cluster.policy("p", "", {"expires": 1, "max-length": 1})
    applied = {it.name: it.from_policy for it in cluster.machine.image.topics.values()}
    assert applied == {"stream": (), "jobs": (), "kept": (("queue.max_length", "1"),)}


def test_a_policy_gives_an_alternate_to_exchanges_without_one(cluster):
    for name in ("rest", "own"):
        cluster.exchange(name)
        cluster.bind(name, f"{name}.q")
    cluster.exchange("declared", alternate="own")
    assert cluster.routed("amq.topic") == []
    cluster.policy("p", "", {"alternate-exchange": "rest"})
    cluster.exchange("later")
    routes = [cluster.routed(name) for name in ("amq.topic", "later", "declared", "")]
    assert routes == [["rest.q"], ["rest.q"], ["own.q"], []]


def test_unknown_arguments_are_kept_unless_they_are_oversized(cluster):
    arguments = {"x-max-length": 1, "team": ["a"], "x-queue-type": "classic"}
    assert declarations.queue_arguments(cluster.queue("q", arguments)) == arguments
    large = cluster.queue("large", {"x-max-length": 1, "note": "n" * 5_000})
    assert declarations.queue_arguments(large) == {"x-max-length": 1}


def test_a_queue_from_before_level_18_keeps_its_declaration_when_it_is_altered():
    cluster = Operator()
    declared = {"x-message-ttl": 9, "team": "a"}
    # A declaration of that time kept no arguments.
    assert not cluster.queue("q", {"x-message-ttl": 9}, node=None).declaration
    for ttl in "12":
        cluster.run(AlterTopic("q", {"queue.ttl.ms": ttl, "queue.auto_delete": "true"}))
    cluster.redeclare("q", declared)
    cluster.redeclare("q", {"x-message-ttl": 2})
    with pytest.raises(InvalidRequestError, match="received none but current is '9'"):
        cluster.redeclare("q", {})


@pytest.mark.parametrize(
    ("field", "value", "words"),
    [
        ("name", "", "cannot name a policy"),
        ("pattern", "*", "cannot be used"),
        ("apply_to", "streams", "cannot apply to"),
        ("definition_json", "{}", "is empty"),
        ("definition_json", "[]", "no object"),
        ("definition_json", '{"expires": 1, "expires": 2}', "twice"),
        ("definition_json", '{"max-lenght": 1}', "max-length"),
        ("definition_json", '{"max-length": true}', "expected an integer"),
        ("definition_json", '{"max-length": -1}', "negative"),
        ("definition_json", '{"expires": 0}', "too small"),
        ("definition_json", '{"queue-mode": "eager"}', "not known"),
        ("definition_json", r'{"alternate-exchange": "\ud800"}', "invalid value"),
    ],
)
def test_a_bad_policy_is_refused(cluster, field, value, words):
    policy = replace(Policy("/", "p", "", '{"expires": 1}'), **{field: value})
    with pytest.raises(InvalidRequestError, match=words):
        cluster.run(SetPolicy(policy, cluster.new_id()))


def test_a_policy_overrides_the_overflow_of_a_quorum_queue_and_a_lone_routing_key(cluster):
    cluster.queue("classic", {"x-overflow": "drop-head"}, node=None)
    cluster.queue("quorum", {"x-overflow": "drop-head", **QUORUM}, node=None)
    cluster.run(AlterTopic("classic", {"queue.dead_letter.routing_key": "payroll"}))
    dead = {"dead-letter-exchange": "", "dead-letter-routing-key": "dead"}
    cluster.policy("p", "", {"overflow": "reject-publish", **dead})
    assert cluster.config("classic").overflow == "drop-head"
    assert cluster.config("quorum").overflow == "reject-publish"
    assert cluster.config("classic").dead_letter_routing_key == "dead"
