"""A callback of `commit_async` whose body would not run is refused."""

import pytest
from logd_client import ConfigError, TopicPartition

from tests.unit.client.facades import DEFAULTS, comes_true, member

OFFSETS = {TopicPartition("t", 0): 1}


async def coroutine(error, offsets):
    pass


def generator(error, offsets):
    yield


@pytest.mark.parametrize("callback", [coroutine, generator])
@pytest.mark.parametrize("kind", ["Consumer", "AsyncConsumer"])
def test_it_is_refused_at_the_call(logd, kind, callback):
    with pytest.raises(ConfigError, match="the callback of commit_async is a"):
        getattr(logd, kind)(**DEFAULTS).commit_async(OFFSETS, callback)


def test_behind_a_lambda_it_is_logged(logd, group, caplog):
    with member(logd) as consumer:
        consumer.commit_async(OFFSETS, lambda error, _: coroutine(error, {}))
        assert comes_true(lambda: "commit_async returned the coroutine" in caplog.text)
