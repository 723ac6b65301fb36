"""An App that names a queue for each customer."""

import asyncio
import gc

from logd.testing import run


def test_only_options_and_handlers_outlast_the_use_of_a_queue(monkeypatch):
    monkeypatch.setattr("logd_client._core.producer.accumulator.TOPICS_KEPT", 1)
    monkeypatch.setattr("logd_client._engine.producer.engine.IDLE_REFRESHES", 0)

    async def scenario(cluster):
        app = cluster.app()
        app.queue("with-options", partitions=2)
        app.queue("with-handler").on_done(print)
        for name in "abc":
            await app.queue(name).add("job", {})
            await asyncio.sleep(1)

        async def forget(engine):
            engine.producer._refresh_all()
            return [*engine._declared, *engine._topic_ids]

        assert await app._connection.arun(forget) == ["c", "c"]
        gc.collect()
        assert list(app._queues) == ["with-options", "with-handler"]
        await app.queue("a").add("job", {})
        assert (await app.queue("a").counts()).waiting == 2

    run(scenario)


def test_the_metadata_of_queues_that_were_looked_at_is_dropped(monkeypatch):
    monkeypatch.setattr("logd_client._engine.cluster._SWEEP_MS", 1_000)

    async def scenario(cluster):
        app = cluster.app()
        for name in "abca":
            await app.queue(name).add("job", {})
            await asyncio.sleep(2)
            counts = await app.queue(name).counts()

        async def cached(engine):
            return list(engine.admin.cluster.metadata.topics)

        assert (await app._connection.arun(cached), counts.waiting) == (["a"], 2)

    run(scenario)
