"""The transactions of one producer: what to ask their coordinator, and what its answers mean.

* Each transaction has an epoch of its own, which the end of the one before brings. So beginning
  needs no call, and a batch that is still on its way cannot join the next transaction.
* A commit is asked for only when every record and offset is acknowledged. From then on it is asked
  for until it is answered, and never turned into an abort unless the coordinator refuses it.
* A transaction without records or offsets is ended by an abort, because the coordinator knows
  nothing to commit. That gives the next one another identity, and shows whether this instance is
  fenced.
* A leader cannot tell a timeout from a new instance. Only the coordinator's word is FencedError.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Final

from logd_wire.errors import (
    ErrorCode,
    FencedError,
    LogdError,
    RebalanceError,
    TransactionAbortedError,
    TransactionStateError,
)

from logd_client.transaction_values import EndedTransaction, TransactionId

#: A leader's refusals of a batch or an offset whose transaction the coordinator has ended.
_OVER: Final = frozenset(
    {
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.PRODUCER_FENCED,
        ErrorCode.TRANSACTION_ABORTED,
        ErrorCode.UNKNOWN_TRANSACTIONAL_ID,
    }
)


class TransactionPhase(Enum):
    """Where a producer stands. In NEW, COMMITTING and ABORTING it owes its coordinator a call."""

    NEW = auto()
    READY = auto()
    OPEN = auto()
    #: Nothing more is taken; acknowledgements are waited for.
    FLUSHING = auto()
    COMMITTING = auto()
    ABORTING = auto()
    FENCED = auto()


class Progress:
    """The state of one transaction. It stays valid when the next one has begun."""

    def __init__(self, transaction_id: TransactionId) -> None:
        self.id = transaction_id
        #: Whether a leader has acknowledged a record or an offset of it.
        self.has_effect = False
        #: The first reason why it cannot be committed.
        self.failure: LogdError | None = None
        #: None: not known yet.
        self.committed: bool | None = None
        #: Called once it is known to be committed.
        self.on_commit: list[Callable[[], None]] = []


class Transactions:
    """The state machine of one transactional id in one producer. Its caller holds a lock."""

    def __init__(self, transactional_id: str) -> None:
        self.transactional_id = transactional_id
        self.phase = TransactionPhase.NEW
        #: The identity of the running transaction, or of the next one.
        self.identity: TransactionId | None = None
        self.current: Progress | None = None
        self.last: EndedTransaction | None = None

    @property
    def owes_call(self) -> bool:
        return self.phase in (
            TransactionPhase.NEW,
            TransactionPhase.COMMITTING,
            TransactionPhase.ABORTING,
        )

    # ---- the application -----------------------------------------------------------------------

    def begin(self) -> Progress | None:
        """Open a transaction; None: the call that is owed comes first."""
        self.check_not_fenced()
        if self.owes_call:
            return None
        if self.phase is not TransactionPhase.READY:
            raise TransactionStateError(
                f"a transaction of {self.transactional_id!r} is open already",
                hint="transactions do not nest; a producer has one at a time, for all its threads",
            )
        assert self.identity is not None
        self.phase, self.current = TransactionPhase.OPEN, Progress(self.identity)
        return self.current

    def renew(self) -> None:
        """Between transactions, end an empty one. That initializes an id again that has expired."""
        if self.phase is TransactionPhase.READY and self.identity is not None:
            self.phase, self.current = TransactionPhase.ABORTING, Progress(self.identity)

    def check_open(self) -> Progress:
        """The transaction that takes records and offsets; raises why there is none."""
        self.check_not_fenced()
        if self.phase is not TransactionPhase.OPEN:
            raise TransactionStateError(
                f"the producer with the transactional id {self.transactional_id!r} has no open "
                "transaction",
                hint="send inside of `with producer.transaction():`",
            )
        assert self.current is not None
        if self.current.failure is not None:
            raise self.error_of(self.current)
        return self.current

    def check_not_fenced(self) -> None:
        if self.phase is TransactionPhase.FENCED:
            raise FencedError(
                f"another producer has taken the transactional id {self.transactional_id!r}",
                hint="close this one; each instance that runs at the same time needs its own id",
                code=ErrorCode.PRODUCER_FENCED,
            )

    def stop_taking(self, progress: Progress) -> None:
        """The application wants to commit."""
        if self._is_undecided(progress):
            self.phase = TransactionPhase.FLUSHING

    def flushed(self, progress: Progress) -> None:
        """Every record and offset has its outcome."""
        if not self._is_undecided(progress):
            return
        if progress.failure is None and progress.has_effect:
            self.phase = TransactionPhase.COMMITTING
        else:
            self.phase = TransactionPhase.ABORTING
            self._decide(progress, committed=progress.failure is None)

    def abort(self, progress: Progress) -> bool:
        """Give it up, unless it is decided or its commit was asked for; return whether it was."""
        if not self._is_undecided(progress):
            return False
        self.phase = TransactionPhase.ABORTING
        self._decide(progress, committed=False)
        return True

    def fail(self, progress: Progress, error: LogdError) -> None:
        """A record or an offset of it has failed."""
        if self._is_undecided(progress) and progress.failure is None:
            progress.failure = error

    def error_of(self, progress: Progress) -> LogdError:
        """What the application is told of a transaction that does not count."""
        cause = progress.failure
        if isinstance(cause, RebalanceError):
            # Its records must not be sent again: they may be another member's.
            return cause
        error = self._aborted("" if cause is None else f": {cause.message}")
        if isinstance(cause, TransactionAbortedError):
            error.message = cause.message
        if cause is not None:
            error.hint, error.broker, error.__cause__ = (
                cause.hint or error.hint,
                cause.broker,
                cause,
            )
        return error

    def translated(self, refusal: LogdError) -> LogdError:
        """A leader's refusal as the application is to see it."""
        if refusal.code not in _OVER:
            return refusal
        error = self._aborted(" by its coordinator")
        error.hint = "retry the transaction; if it took too long, see transaction_timeout_ms"
        error.broker, error.__cause__ = refusal.broker, refusal
        return error

    def _aborted(self, why: str) -> TransactionAbortedError:
        return TransactionAbortedError(
            f"the transaction of {self.transactional_id!r} is aborted{why}",
            hint="nothing of it counts",
        )

    # ---- the coordinator -----------------------------------------------------------------------

    def on_initialized(self, identity: TransactionId, last: EndedTransaction | None) -> None:
        self.phase, self.identity, self.last = TransactionPhase.READY, identity, last or self.last

    def on_ended(self, identity: TransactionId) -> None:
        """The commit or abort is durable; `identity` is that of the next transaction."""
        assert self.current is not None
        if self.phase is TransactionPhase.COMMITTING:
            self._decide(self.current, committed=True)
        self.phase, self.identity = TransactionPhase.READY, identity

    def on_refusal(self, error: LogdError) -> bool:
        """The owed call has failed. False: that decides nothing, and the call is still owed."""
        code, progress = error.code, self.current
        if code in (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH):
            self.phase = TransactionPhase.FENCED
        elif self.phase is TransactionPhase.COMMITTING and (
            code in _OVER or code is ErrorCode.INVALID_TRANSACTION_STATE
        ):
            assert progress is not None
            # The abort brings the next epoch.
            self.phase, progress.failure = TransactionPhase.ABORTING, self.translated(error)
            self._decide(progress, committed=False)
        elif self.phase is TransactionPhase.ABORTING and code is ErrorCode.UNKNOWN_TRANSACTIONAL_ID:
            self.phase, self.identity = TransactionPhase.NEW, None
        else:
            return False
        return True

    def _is_undecided(self, progress: Progress) -> bool:
        return progress is self.current and self.phase in (
            TransactionPhase.OPEN,
            TransactionPhase.FLUSHING,
        )

    def _decide(self, progress: Progress, *, committed: bool) -> None:
        progress.committed = committed
        self.last = EndedTransaction(progress.id, committed)
