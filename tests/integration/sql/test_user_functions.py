"""A function that has not run leaves neither a key nor an offset in the database."""

import asyncio

from logd_client import ConfigError, on_error
from logd_client.aio import sql as aio_sql
from logd_client.sql import idempotent

from tests.integration.sql.scenes import query
from tests.integration.sql.test_consuming import member, next_offset, run_until
from tests.support.lazy_functions import GENERATORS, each_lazy, lazy, never_runs


def test_a_lazy_idempotent_function_keeps_its_key_free(db, database_url):
    for function in each_lazy():
        with never_runs(ConfigError):
            idempotent(db, key=str, name="f")(function)("k")

    async def awaiting():
        async with aio_sql.Database(database_url) as database:
            once = aio_sql.idempotent(database, key=str, name="f")
            for function in each_lazy(GENERATORS):
                with never_runs(ConfigError):
                    await once(function)("k")
            nested = lazy("coroutine", "lambda", lazy("coroutine", "plain", lambda *_: "ran"))
            return await once(nested)("k")

    assert asyncio.run(awaiting()) == "ran"
    assert len(query(db, "SELECT key FROM logd_keys")) == 1


def test_a_lazy_handler_stores_no_offset_even_under_skip(db, address, topic, producer):
    producer.send_and_wait(topic, "a")
    for function in each_lazy(forms=["lambda"]):
        with never_runs(ConfigError):
            run_until(1, member(address, topic), db, function, on_error=on_error.skip())
    assert next_offset(db) == 0
