"""A queue's kind follows from how it was created, whatever its settings are."""

import pytest
from logd_wire.errors import InvalidConfigError

from logd.metadata import AlterTopic, ClusterImage, CreateTopic
from logd.metadata.records import DeclarationKept
from logd.metadata.replay import replay
from logd.metadata.restore import Restore, RestoreStep
from logd.metadata.snapshot import image_records
from logd.model.declarations import DECLARED, queue_kind
from logd.model.restore_source import RESTORE_SOURCE, RestoreSource
from logd.model.setting_origins import with_origins
from logd.model.topic_config import topic_config_entries
from logd.model.topology import Declaration
from tests.unit.metadata.test_policies import Operator

LIKE_AMQP = {**DECLARED, "queue.keep_failed": "500"}
AMQP, JOB = {"queue.kind": "amqp"}, {"queue.kind": "job"}


@pytest.fixture
def cluster():
    cluster = Operator()
    yield cluster
    image = cluster.machine.image
    assert replay(ClusterImage(), image_records(image)) == image


def create(cluster, config, name="q", **options):
    cluster.run(CreateTopic(cluster.new_id(), name, config={"queue": "true", **config}, **options))
    return cluster.topology.queues[name]


def kind(cluster):
    """The kind of `q`, on which its description and a policy for all queues have to agree."""
    cluster.policy("all", ".*", {"max-length": 10})
    queue = cluster.topology.queues["q"]
    own = dict(queue.overrides)
    shown = {it.name: it.value for it in with_origins(topic_config_entries(own), own, queue)}
    assert shown["queue.kind"] == queue_kind(queue)
    assert queue.config.max_length == {"amqp": 10, "job": -1}[queue_kind(queue)]
    return queue_kind(queue)


@pytest.mark.parametrize("config", [{}, LIKE_AMQP, {**DECLARED, "queue.dead_letter.exchange": "x"}])
def test_a_created_queue_is_a_job_queue_with_any_settings(cluster, config):
    create(cluster, config)
    assert kind(cluster) == "job"
    cluster.run(AlterTopic("q", LIKE_AMQP))
    assert kind(cluster) == "job"


def test_a_declared_queue_stays_one_when_it_is_altered(cluster):
    cluster.queue("q", node=None)
    assert kind(cluster) == "amqp"
    cluster.run(AlterTopic("q", {"queue.losses.max": "3"}))
    assert kind(cluster) == "amqp"
    with pytest.raises(InvalidConfigError, match="it is an AMQP queue"):
        cluster.run(AlterTopic("q", partitions=2))


def test_a_job_queue_can_grow_with_any_settings(cluster):
    create(cluster, LIKE_AMQP)
    cluster.run(AlterTopic("q", partitions=2))
    with pytest.raises(InvalidConfigError, match="cannot have 2 partitions"):
        cluster.run(AlterTopic("q", AMQP))


def run_below_level_18(cluster, command):
    records = cluster.machine.handle(command, 0).records
    cluster.machine.replay(*(each for each in records if not isinstance(each, DeclarationKept)))


def test_an_old_job_queue_keeps_its_kind_until_an_operator_corrects_it(cluster):
    run_below_level_18(
        cluster, CreateTopic(cluster.new_id(), "q", config={"queue": "true"} | LIKE_AMQP)
    )
    assert kind(cluster) == "amqp"
    cluster.run(AlterTopic("q", JOB))
    assert kind(cluster) == "job"
    cluster.run(AlterTopic("q", delete_config=("queue.kind",)))
    assert kind(cluster) == "amqp"


def test_a_declared_queue_that_was_altered_below_level_18_can_be_corrected(cluster):
    cluster.queue("q", arguments := {"x-message-ttl": 9}, node=None)
    run_below_level_18(cluster, AlterTopic("q", {"queue.losses.max": "3"}))
    assert kind(cluster) == "job"
    cluster.run(AlterTopic("q", AMQP))
    assert (kind(cluster), cluster.config("q").losses_max) == ("amqp", 3)
    cluster.redeclare("q", arguments)


def test_a_queue_that_is_created_for_amqp_equals_a_declared_one(cluster):
    created = create(cluster, AMQP | {"queue.ttl.ms": "9"})
    declared = cluster.queue("declared", {"x-message-ttl": 9}, node=None)
    assert dict(created.overrides) == dict(declared.overrides) | AMQP
    assert kind(cluster) == "amqp"
    assert create(cluster, AMQP | {"queue.losses.max": "3"}, "own").config.losses_max == 3


@pytest.mark.parametrize("saved", ["amqp", "job"])
@pytest.mark.parametrize("last_step", [RestoreStep.FINISH, RestoreStep.SERVE])
def test_a_restored_queue_has_the_kind_of_the_backup(cluster, last_step, saved):
    backup_id, source_id = cluster.new_id(), cluster.new_id()
    if last_step is RestoreStep.FINISH:
        cluster.run(Restore(backup_id, source_id, RestoreStep.BEGIN, (), cluster.new_id()))
        queue = create(cluster, LIKE_AMQP)
    else:
        mark = {RESTORE_SOURCE.name: str(RestoreSource(1, backup_id, source_id))}
        queue = create(cluster, LIKE_AMQP | mark)
        source_id = queue.queue_id
    kept = DeclarationKept(queue.queue_id, Declaration(b"", False, by_amqp=False))
    records = (kept,) if saved == "job" else ()
    cluster.run(Restore(backup_id, source_id, last_step, records, cluster.new_id()))
    assert kind(cluster) == saved


@pytest.mark.parametrize("limit", ["queue.max_length", "queue.max_length.bytes"])
@pytest.mark.parametrize("config", [{}, LIKE_AMQP])
def test_a_bounded_job_queue_refuses_new_jobs_unless_it_is_told_to_drop(cluster, config, limit):
    def overflow_after(settings):
        cluster.run(AlterTopic("q", settings))
        queue = cluster.topology.queues["q"]
        own, topic = dict(queue.overrides), cluster.machine.image.topic_named("q")
        shown = {it.name: it.value for it in with_origins(topic_config_entries(own), own, queue)}
        in_force = dict(topic.overrides + topic.from_policy).get("queue.overflow", "drop-head")
        assert shown["queue.overflow"] == queue.config.overflow == in_force
        return in_force

    create(cluster, config)
    assert overflow_after({limit: "3"}) == "reject-publish"
    assert overflow_after(AMQP) == "drop-head"
    assert overflow_after(JOB) == "reject-publish"
    assert overflow_after({"queue.overflow": "drop-head"}) == "drop-head"
