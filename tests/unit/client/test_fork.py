"""After a fork: what stays with the parent refuses at once, and the rest works."""

from __future__ import annotations

import gc
import os
import pickle
import signal
import threading
import weakref
from collections.abc import Callable

import pytest
from logd_client import _io_thread

from tests.unit.client.facades import Facades
from tests.unit.client.fake_cluster import FakeCluster

# Python says that forking with threads is dangerous; what happens then is what is tested here.
pytestmark = pytest.mark.filterwarnings("ignore:This process:DeprecationWarning")

N1 = "n1:7171"


def in_child(work: Callable[[], object]) -> tuple[str, str]:
    """Type and text of what `work` returns in a forked child, or of the exception it raises."""
    # Other tests leave objects of grpcio behind, whose finalizers would hang in the child.
    gc.collect()
    receiving, sending = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            outcome: object = work()
        except BaseException as error:
            outcome = error
        with os.fdopen(sending, "wb") as pipe:
            pickle.dump((type(outcome).__name__, str(outcome)), pipe)
        os._exit(0)
    os.close(sending)
    with os.fdopen(receiving, "rb") as pipe:
        found: tuple[str, str] = pickle.load(pipe)
    os.waitpid(child, 0)
    return found


def test_a_consumer_used_by_the_parent_refuses_in_the_child_at_once() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    with logd.Producer(N1) as producer:
        producer.send_many("t", [b"0", b"1", b"2", b"3"]).result()
    with logd.Consumer("t", bootstrap_servers=N1, auto_offset_reset="earliest") as consumer:
        records = iter(consumer)
        assert [next(records).offset, next(records).offset] == [0, 1]
        for work in (lambda: consumer.getone(timeout=1), lambda: next(records), consumer.status):
            name, text = in_child(work)
            assert name == "ForkError", text
            assert "post_fork" in text
        # Leaving the `with` in the child must not wait for a thread that is not there.
        assert in_child(consumer.close) == ("NoneType", "None")
        assert next(records).offset == 2


def test_locks_that_are_held_at_the_fork_do_not_hang_the_child() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    held, forked = threading.Event(), threading.Event()
    with logd.Producer(N1) as producer:
        producer.partitions_for("t")

        def hold() -> None:
            with producer._appender.lock, producer._life._start_lock, _io_thread._holder._lock:
                held.set()
                forked.wait()

        def work() -> int:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(10)
            return int(producer.send_and_wait("t", b"0").offset)

        holder = threading.Thread(target=hold)
        holder.start()
        held.wait()
        try:
            assert in_child(work) == ("int", "0")
        finally:
            forked.set()
            holder.join()


def test_a_send_during_the_first_use_of_another_thread_goes_to_the_engine_of_the_child() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    with logd.Producer(N1) as producer:
        producer.partitions_for("t")
        producer.send_many("t", [])

        def work() -> int:
            producer._life.use()
            return int(producer.send_and_wait("t", b"0", timeout=10).offset)

        assert in_child(work) == ("int", "0")


def test_the_child_never_finalizes_an_engine_of_the_parent() -> None:
    with Facades(FakeCluster()).Admin(N1) as admin:
        engine = weakref.ref(admin._life.use())

        def is_kept() -> bool:
            gc.collect()
            return engine() is not None

        assert in_child(is_kept) == ("bool", "True")


def test_a_closed_client_stays_closed_in_the_child() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    with logd.Producer(N1) as producer:
        producer.send("t", b"0")
    assert in_child(lambda: producer.send("t", b"1"))[0] == "ClosedError"


def test_whoever_waits_in_the_child_for_what_the_parent_sends_is_told() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    with logd.Producer(N1) as producer:
        answered = producer.send("t", b"0")
        answered.result()
        logd.cluster.swallow = lambda _: True
        pending, many = producer.send("t", b"1"), producer.send_many("t", [b"2"])
        for wait in (pending.result, many.result):
            name, text = in_child(wait)
            assert name == "ForkError", text
        assert in_child(answered.result)[0] == "RecordMetadata"
        for leave in (producer.flush, producer.close):
            assert in_child(leave) == ("NoneType", "None")
        with pytest.raises(TimeoutError):
            producer.close(timeout=0)


def test_a_client_first_used_in_the_child_works() -> None:
    logd = Facades(FakeCluster())
    logd.cluster.create("t")
    unused = logd.Producer(N1)
    with logd.Producer(N1) as producer:
        producer.send_and_wait("t", b"0")

        def work() -> int:
            with unused:
                return int(unused.send_and_wait("t", b"1", timeout=10).offset)

        # The child has its own copy of the cluster in memory, with the parent's record.
        assert in_child(work) == ("int", "1")
