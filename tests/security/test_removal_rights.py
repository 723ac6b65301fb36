"""Who may have jobs removed at an end, by a job's header or by a worker's answer."""

import pytest
from logd_client import AuthError

from logd.model.work import JobRemoval, WorkAttach, WorkRequest
from tests.integration.jobs.scenes import in_memory
from tests.support.rights import ANN, ROOT, errors_in, rpc, secure, services_of

BASE = ("READ topic q", "WRITE topic q")
RIGHTS = [((), False), (("DELETE topic q",), True), (("ALTER_CONFIGS topic q",), True)]


def with_rule(queue, rule):
    job = queue.job("t")
    headers = (*job.envelope.headers, ("logd-keep-failed", rule))
    return job._replace(envelope=job.envelope._replace(headers=headers))


@pytest.mark.parametrize(("more", "may"), RIGHTS)
@in_memory
async def test_a_job_may_remove_itself_and_needs_a_right_for_others(cluster, more, may):
    await cluster.app().queue("q").counts()
    await secure(cluster, *BASE, *more)
    queue = cluster.app(principal="User:ann").queue("q")

    async def add_and_cancel(job):
        (added,) = await queue.add_many([job])
        await services_of(cluster).queues.change(ROOT, "q", 0, "cancel", offsets=[added.offset])
        return (await queue.counts()).failed

    assert [await add_and_cancel(queue.job("t")) for _ in range(2)] == [1, 2]
    assert await add_and_cancel(with_rule(queue, b"0")) == 2
    if may:
        assert await add_and_cancel(with_rule(queue, b"1")) == 1
    else:
        for rule in (b"1", b"-1,0"):
            with pytest.raises(AuthError, match="DELETE"):
                await add_and_cancel(with_rule(queue, rule))


@pytest.mark.parametrize(("more", "may"), RIGHTS)
@in_memory
async def test_an_answer_counts_without_the_right_and_removes_nothing(cluster, more, may):
    await cluster.app().queue("q").add("t")
    topic_id = cluster.processes[1].node.broker.image.topic_ids["q"]
    await secure(cluster, *BASE, *more)
    await rpc(cluster, ROOT, "Queue/Change", queue="q", action="prepare_controls")
    asked = await rpc(cluster, ANN, "Queue/Change", queue="q", action="prepare_removal")
    assert errors_in(asked) == (set() if may else {"AUTHORIZATION_FAILED"})
    queues = services_of(cluster).queues
    link = await queues.work(ANN, WorkAttach(topic_id, 0, 1, 1, 9_000), WorkRequest(1, window=1))
    while not (given := await link.next()).offsets:
        pass
    removals = (JobRemoval(given.offsets[0], b"0"),)
    link.submit(WorkRequest(2, given.lease, settled=given.offsets, removals=removals))
    counts = await queues.counts(ROOT, "q", 0)
    link.close()
    assert (counts.totals.settled, counts.done) == (1, 0 if may else 1)
