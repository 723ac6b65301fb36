"""The decisions of a transactional producer that no cluster in a test brings about."""

from logd_client._core.producer.transaction import TransactionPhase, Transactions
from logd_client.transaction_values import TransactionId
from logd_wire.errors import AuthError, NetworkError, TransactionNotFoundError

FIRST, SECOND = TransactionId(7, 0), TransactionId(7, 1)


def committing():
    machine = Transactions("t")
    assert machine.begin() is None
    machine.on_initialized(FIRST, None)
    progress = machine.begin()
    progress.has_effect = True
    machine.stop_taking(progress)
    machine.flushed(progress)
    return machine, progress


def test_a_commit_that_was_asked_for_stays_owed_until_it_is_answered():
    machine, progress = committing()
    for error in (NetworkError("lost"), AuthError("no right")):
        assert not machine.on_refusal(error)
        machine.fail(progress, error)
        assert not machine.abort(progress)
        assert (machine.phase, machine.begin()) == (TransactionPhase.COMMITTING, None)
    machine.on_ended(SECOND)
    assert (progress.failure, machine.last) == (None, (FIRST, True))


def test_an_ended_transaction_cannot_touch_the_next():
    machine, old = committing()
    machine.on_ended(SECOND)
    new = machine.begin()
    machine.stop_taking(old)
    machine.flushed(old)
    assert not machine.abort(old)
    assert machine.check_open() is new


def test_an_id_that_the_coordinator_has_forgotten_is_taken_anew():
    machine, progress = committing()
    for phase in (TransactionPhase.ABORTING, TransactionPhase.NEW):
        assert machine.on_refusal(TransactionNotFoundError("unknown"))
        assert (machine.phase, progress.committed) == (phase, False)
    machine.on_initialized(TransactionId(8, 0), None)
    assert (machine.begin().id, machine.last) == ((8, 0), (FIRST, False))
