"""Relays the records of one outbox, in transactions of logd.

A round notes its rows and its transaction's id in the database, sends the rows, commits, and
deletes them. Whoever finds such a note asks the coordinator what became of that transaction.
"""

from __future__ import annotations

import contextlib
import re
import uuid
from collections.abc import Callable
from typing import Any

from logd_wire.errors import (
    AuthError,
    FencedError,
    LogdError,
    TransactionAbortedError,
    TransactionNotFoundError,
    UnknownTopicError,
)

from logd_client._sql.errors import DatabaseError
from logd_client._sql.lane import Lane, Trouble, is_about_row
from logd_client._sql.rows import Row
from logd_client._sql.store import State, Store, logger


class RecordLane(Lane):
    """An outbox of records. It has one relay at a time: the one that has taken it last.

    `new_producer` takes a transactional id. Without `transactional_id` the outbox keeps its own.
    """

    def __init__(
        self,
        store: Store,
        outbox: str,
        new_producer: Callable[[str], Any],
        transactional_id: str | None,
    ) -> None:
        super().__init__(store, outbox)
        self._mode = store.pool.mode
        self._new_producer, self._wanted_id = new_producer, transactional_id
        self._token = uuid.uuid4().hex
        self._has_taken = False
        self._producer: Any = None
        #: Of two relays that start at once, the loser in the database may be the later in logd.
        self._may_start_again = True
        #: Topics that are missing or forbidden. Their rows wait, in order, while the others go.
        self._held: dict[str, Trouble] = {}

    async def step(self) -> bool:
        try:
            state = await self.take()
            resting = [topic for topic, trouble in self._held.items() if trouble.left_s]
            if rows := await self._store.oldest(self._outbox, self._count, resting):
                await self._publish(state, rows)
            return bool(rows)
        except TransactionNotFoundError:
            # The id has expired while the outbox was empty.
            await self.close()
            return True
        except FencedError:
            await self._own_state()
            if not self._may_start_again:
                raise
            self._may_start_again = False
            await self.close()
            return True

    async def take(self) -> State:
        """Become its relay, if that is still to do, and settle what is pending."""
        if not self._has_taken:
            # Two databases may have an outbox of one name.
            made = f"logd-outbox-{re.sub('[^A-Za-z0-9._-]', '_', self._outbox)[:200]}"
            made += f"-{self._token[:12]}"
            await self._store.take(self._outbox, self._token, self._wanted_id or made)
            self._has_taken = True
        # The producer starts only now, so that what it learns is no older than any note.
        state = await self._own_state()
        if state.pending is not None:
            state = await self._settle(state)
        if self._wanted_id not in (None, state.transactional_id):
            await self.close()
            wanted = state._replace(transactional_id=self._wanted_id or "")
            state = await self._store.change(wanted, None)
        if self._producer is None:
            await self._last_transaction(state)
        return state

    async def _own_state(self) -> State:
        state = await self._store.state(self._outbox)
        if state is None or state.relay != self._token:
            raise FencedError(
                f"another relay has taken over outbox {self._outbox!r}",
                hint="nothing is lost; run one relay for each outbox",
            )
        return state

    async def _last_transaction(self, state: State) -> Any:
        is_new = self._producer is None
        if is_new:
            self._producer = self._new_producer(state.transactional_id)
        try:
            return await self._mode.call(self._producer.last_transaction)
        except LogdError:
            if is_new:
                await self.close()
            raise

    async def _settle(self, state: State) -> State:
        last, rows = await self._last_transaction(state), state.pending["rows"]
        is_noted = last is not None and list(last.id) == state.pending["transaction"]
        if last is None and state.pending["follows"]:
            logger.warning(
                "the cluster has forgotten transactional id %r: %d rows of outbox %r may be sent "
                "twice, with the same logd-id",
                state.transactional_id,
                len(rows),
                self._outbox,
            )
        return await self._store.change(
            state, None, sent=rows if is_noted and last.committed else ()
        )

    async def _publish(self, state: State, rows: list[Row]) -> None:
        call, send, ids = self._mode.call, self._producer.send, [row.id for row in rows]
        suspects: list[Row] = []
        try:
            async with self._mode.enter(self._producer.transaction()) as transaction:
                note = {"transaction": list(transaction.id), "rows": ids, "follows": self.sent > 0}
                state = await self._store.change(state, note)
                for row in rows:
                    suspects, headers = [row], row.wire_headers()
                    await call(
                        send,
                        row.topic,
                        row.value,
                        key=row.key,
                        headers=headers,
                        partition=row.partition,
                    )
                suspects = rows
        except DatabaseError:
            raise
        except TransactionAbortedError as error:
            await self._refused(state, rows if suspects else [], error.__cause__, error)
        except LogdError as error:
            await self._refused(state, suspects, error, error)
        else:
            self._may_start_again = False
            self._note_sent(len(rows))
            for topic in self._held.keys() & {row.topic for row in rows}:
                self._held.pop(topic).end()
            await self._store.change(state, None, sent=ids)

    async def _refused(
        self, state: State, suspects: list[Row], cause: BaseException | None, error: LogdError
    ) -> None:
        """Raises `error` unless one of `suspects` is to blame for it."""
        if isinstance(error, FencedError):
            raise error
        is_known = isinstance(cause, UnknownTopicError | AuthError) or is_about_row(cause)
        if not (suspects and is_known and isinstance(cause, LogdError)):
            # A producer waits for a topic that it has seen before, even if that is deleted.
            await self.close()
            raise error
        row = suspects[0]
        if not is_about_row(cause) and all(each.topic == row.topic for each in suspects):
            what = f"topic {row.topic!r} of outbox {self._outbox!r}"
            self._held.setdefault(row.topic, Trouble(what)).note(cause)
        elif len(suspects) > 1:
            self._count = len(suspects) // 2
        else:
            # Otherwise each of many such rows would abort a full round.
            self._count = 1
            await self._store.change(state, None, refused={row.id: cause})
            if isinstance(cause, UnknownTopicError):
                # A retry must see the partitions that are added meanwhile.
                await self.close()

    async def close(self) -> None:
        producer, self._producer = self._producer, None
        if producer is not None:
            with contextlib.suppress(LogdError, TimeoutError):
                await self._mode.call(producer.close, 0)
