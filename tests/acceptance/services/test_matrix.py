"""Every kind of service meets every kind of fault, with calls under way.

`Deployment.finish` checks that each input has its output or a dead letter.
"""

import itertools
from collections import Counter

import pytest

from tests.support.quorum import wait_for
from tests.support.samples import chosen

INPUTS, BEFORE_FAULT = 200, 80
PARTS = ("consumer", "worker"), ("function", "coroutine"), ("1", "8")
KINDS = ["-".join(parts) for parts in itertools.product(*PARTS)]


def every_kind(*in_ci):
    """CI runs each kind with some fault, and each fault with a consumer and a worker."""
    return pytest.mark.parametrize("deployment", chosen(KINDS, in_ci), indirect=True)


@pytest.fixture
def deployment(request, deploy):
    kind, handler, concurrency = request.param.split("-")
    return deploy(kind=kind, is_coroutine=handler == "coroutine", concurrency=int(concurrency))


def start_and_hold(deployment, **options):
    deployment.feed(INPUTS)
    deployment.api.answer_up_to(BEFORE_FAULT)
    service = deployment.start(**options)
    deployment.api.wait_holding()
    return service


def assert_nothing_repeated(deployment):
    once = Counter(range(deployment.count))
    assert Counter(deployment.api.calls) == once
    assert deployment.outputs() == once


@every_kind(
    "consumer-function-1", "consumer-coroutine-8", "worker-function-8", "worker-coroutine-1"
)
def test_sigterm(deployment):
    first = start_and_hold(deployment)
    first.process.terminate()
    first.wait("/readyz", "stopping")
    assert first.is_alive()
    deployment.api.release()
    first.wait_stopped()
    assert deployment.outputs() == Counter(deployment.api.calls)
    deployment.finish(deployment.start())
    assert_nothing_repeated(deployment)


@every_kind("consumer-function-8", "worker-coroutine-8")
def test_sigkill(deployment):
    start_and_hold(deployment, session_timeout_ms=2_000).kill()
    deployment.api.release()
    deployment.finish(deployment.start())
    assert not deployment.dead_letters()
    assert deployment.api.calls.count(deployment.api.calls[BEFORE_FAULT]) > 1


@every_kind("consumer-coroutine-1", "worker-function-1")
def test_a_rebalance(deployment):
    first, second = start_and_hold(deployment), deployment.start()
    second.wait("/readyz")
    deployment.api.release()

    def both_work():
        deployment.feed(20)
        return len(deployment.api.callers) == 2

    wait_for("the second process gets work", both_work)
    deployment.feed(INPUTS)
    first.stop()
    deployment.finish(second)
    assert_nothing_repeated(deployment)


@every_kind("consumer-function-8", "worker-coroutine-1")
def test_a_dead_output(deployment, sink):
    first, calls = start_and_hold(deployment, delivery_timeout_ms=1_000), deployment.api.calls
    sink.kill()
    deployment.api.release()
    wait_for("a failed send repeats its handler", lambda: len(calls) > len(set(calls)))
    assert first.is_alive()
    first.stop()
    sink.start()
    deployment.finish(deployment.start())


@every_kind("consumer-coroutine-8", "worker-function-8")
def test_a_failing_api(deployment):
    service, api = start_and_hold(deployment, has_breaker=True), deployment.api
    api.fails = lambda number: True
    api.release()
    wait_for("the breaker opens", lambda: service.metric("logd_client_open_breakers") == 1)
    failed = len(api.calls)
    wait_for("the breaker tries again", lambda: len(api.calls) >= failed + 3)
    assert service.is_alive()
    poison = INPUTS + 1
    api.fails = lambda number: number == poison
    wait_for("the breaker closes", lambda: service.metric("logd_client_open_breakers") == 0)
    deployment.feed(20)
    deployment.finish(service)
    dead_letters = deployment.dead_letters()
    assert poison in dead_letters
    assert len(dead_letters) <= 10, "more than the breaker's window"
    assert deployment.outputs() + dead_letters == Counter(range(deployment.count))
