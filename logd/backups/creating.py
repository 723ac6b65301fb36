"""Takes a backup: the metadata, then the groups, then the ends of all logs, then their batches.

This order keeps effects with their causes. No saved group offset lies beyond its saved log, and
whatever a job wrote before it was saved as done is saved too. `transactions` says what a cluster
with transactions adds.
"""

from __future__ import annotations

import contextlib
from typing import Final, NamedTuple

from logd_client._transport import methods
from logd_proto.v1 import backup_pb2 as pb
from logd_wire import BatchHeader, empty_batch, read_header, verify_batch
from logd_wire.control import is_marker
from logd_wire.errors import CorruptBatchError, DataLossError, LogdError
from logd_wire.limits import BATCH_RECORDS_MAX, MIB

from logd.backups.calls import Calls, Progress, TopicGoneError, in_parallel
from logd.backups.earlier import Earlier
from logd.backups.folder import Backup, Chunk, ChunkWriter, Folder, SavedLog, log_name
from logd.backups.merging import next_merge
from logd.backups.pruning import note_unused_chunks
from logd.backups.transactions import CopiedMarkers, wait_for_commits
from logd.metadata import TopicImage, replay
from logd.metadata.records import TopicDeleted
from logd.metadata.restore import is_restoring
from logd.model.names import TRANSACTION_TOPIC_ID
from logd.model.queue_config import is_queue

READ_BYTES: Final = MIB
#: An interruption loses at most this much of each partition that is being copied.
CHUNK_BYTES: Final = 16 * MIB
#: A copy is begun anew once it exceeds twice the size of its log by this much.
OUTGROWN_BYTES: Final = 16 * MIB
_RESTARTS_MAX: Final = 10
_ENDS_AT_ONCE: Final = 32


class Created(NamedTuple):
    backup: Backup
    copied_bytes: int


class _LogCopy:
    """Brings the copy of one partition up to a cut."""

    def __init__(
        self,
        calls: Calls,
        folder: Folder,
        earlier: Earlier,
        markers: CopiedMarkers,
        *,
        topic: TopicImage,
        partition: int,
    ) -> None:
        self._markers = markers
        self._calls = calls
        self._folder = folder
        self._earlier = earlier
        self.topic = topic
        self._partition = partition
        self.name = log_name(topic.topic_id, partition)
        self.saved = SavedLog(0, 0)
        #: The chunks of the earlier copy that `check` reads.
        self.suspects: list[Chunk] = []
        self.restarts = 0
        #: Stays false if the topic is deleted meanwhile.
        self.is_complete = False
        #: Whether the copy met cleaned batches, and its end was therefore moved beyond the cut.
        self._is_later = False
        self._writer: ChunkWriter | None = None
        self._end_offset = 0
        #: The log at the first cut.
        self._first: pb.ReadLogResponse | None = None

    async def _read(self, offset: int, bytes_max: int) -> pb.ReadLogResponse:
        request = pb.ReadLogRequest(
            topic_id=self.topic.topic_id,
            partition=self._partition,
            offset=offset,
            bytes_max=bytes_max,
        )
        answer: pb.ReadLogResponse = await self._calls.at_leader(methods.READ_LOG, request)
        return answer

    async def _read_next(self, progress: Progress) -> pb.ReadLogResponse:
        """The batches behind the copy. An empty one stands for a range that no replica has."""
        offset = self.saved.end_offset
        try:
            return await self._read(offset, READ_BYTES)
        except DataLossError as error:
            if error.next_offset <= offset:
                raise
            end = min(error.next_offset, offset + BATCH_RECORDS_MAX)
        progress.say(
            f"{self.topic.name}-{self._partition}: offsets {offset} to {end - 1} are damaged on "
            f"every replica, and are left out; see `logd topic repair {self.topic.name}`"
        )
        part = await self._read(offset, 0)
        part.batches, part.cleaned_end = empty_batch(offset, end, 0), 0
        return part

    async def load(self) -> None:
        self.saved, self.suspects = await self._calls.blocking(self._earlier.log, self.name)

    async def check(self, progress: Progress) -> None:
        try:
            for chunk in self.suspects:
                await self._calls.blocking(self._folder.check, self.name, chunk)
                progress.add(chunk.size)
        except DataLossError as error:
            self._discard(error, progress)

    def _discard(self, damage: DataLossError, progress: Progress) -> None:
        progress.say(f"{damage.message}; that partition of {self.topic.name} is copied again")
        self.saved = SavedLog(self.saved.start_offset, self.saved.start_offset)

    async def _merge(self, progress: Progress) -> None:
        """Make at most one merge. A chunk that retention has reached is left to expire."""
        chunks = self.saved.chunks
        trimmed = sum(each.base_offset < self.saved.start_offset for each in chunks)
        if not (found := next_merge([each.size for each in chunks[trimmed:]], CHUNK_BYTES)):
            return
        first, end = trimmed + found.start, trimmed + found.stop
        try:
            merged = await self._calls.blocking(self._folder.merge, self.name, chunks[first:end])
            self.saved = self.saved._replace(chunks=(*chunks[:first], merged, *chunks[end:]))
        except DataLossError as error:
            self._discard(error, progress)

    async def cut(self) -> None:
        """Note where the log ends. A log may be cut several times, and is copied to its last cut.

        The first cut bounds what a restore takes for decided: a queue's decisions and the markers
        of transactions. A job that was done before that cut has written its effects before the
        last cuts of all logs, so the backup holds them. A later decision has no such guarantee, so
        a restore blanks it and the job runs again. `transactions` explains the markers.
        """
        try:
            found = await self._read(0, 0)
            self._first, self._end_offset = self._first or found, found.end_offset
        except TopicGoneError:
            self._first = None

    @property
    def missing_bytes(self) -> int:
        """An estimate of the bytes to copy, which takes all records for equally large."""
        if self._first is None:
            return 0
        start, end = self._first.start_offset, self._end_offset
        missing = max(end - max(start, self.saved.end_offset), 0)
        return self._first.size_bytes * missing // max(end - start, 1)

    async def copy(self, progress: Progress) -> None:
        if self._first is None:
            return
        try:
            with contextlib.suppress(TopicGoneError):
                await self._copy(self._first, progress)
                self.is_complete = True
        finally:
            self._drop_chunk()

    async def _copy(self, first: pb.ReadLogResponse, progress: Progress) -> None:
        before, start = self.saved, first.start_offset
        if await self._can_continue(first):
            kept = tuple(chunk for chunk in before.chunks if chunk.end_offset > start)
            self.saved = before._replace(start_offset=start, chunks=kept)
            await self._merge(progress)
        else:
            self.saved = SavedLog(start, start)
        decided_end = first.end_offset
        while self.saved.end_offset < self._end_offset:
            part = await self._read_next(progress)
            # Retention or the cleaner has overtaken the copy, which starts again from the start.
            is_passed = not part.batches or self._may_miss_deletes(part)
            if is_passed:
                self.restarts += 1
                if self.restarts > _RESTARTS_MAX:
                    raise LogdError(
                        f"{self.topic.name}-{self._partition} loses records faster than they are "
                        "copied",
                        hint="raise its retention, or delete.retention.ms if it is compacted",
                        retriable=True,
                    )
                self._drop_chunk()
                self.saved = SavedLog(part.start_offset, part.start_offset)
            else:
                progress.add(len(part.batches))
            # The cleaner removes a record when a later one replaces it. If that one may lie beyond
            # the cut, the backup would hold neither, so the cut moves to the log's present end.
            if is_passed or (self._take(part) and part.cleaned_end > decided_end):
                decided_end = self._end_offset = part.end_offset
                self._is_later |= not is_passed
            if self._writer is not None and self._writer.size >= CHUNK_BYTES:
                await self._finish_chunk()
        await self._finish_chunk()
        self.saved = self.saved._replace(decided_end=decided_end)

    def result(self) -> SavedLog:
        """What the manifest says, once all logs are copied."""
        # In a log whose cut has moved, every marker counts. The cleaner may have removed a record
        # because a late transaction replaced it, and dropping that transaction would lose the key.
        late = () if self._is_later else self._markers.late(self.name)
        return self.saved._replace(late_markers=late)

    async def _can_continue(self, found: pb.ReadLogResponse) -> bool:
        """Whether the earlier copy is a prefix of today's log, and has not outgrown it."""
        saved = self.saved
        if not saved.start_offset <= found.start_offset < saved.end_offset <= found.end_offset:
            return False
        needed = sum(each.size for each in saved.chunks if each.base_offset >= found.start_offset)
        if needed > 2 * found.size_bytes + OUTGROWN_BYTES:
            return False
        try:
            last = (await self._read(saved.end_offset - 1, 1)).batches
        except DataLossError:
            return False
        return bool(last) and _mark(read_header(last)) == saved.last_batch

    def _may_miss_deletes(self, part: pb.ReadLogResponse) -> bool:
        """Whether a tombstone may be gone that deletes a key which has been copied."""
        saved = self.saved
        return saved.start_offset < saved.end_offset < part.forgotten_end != saved.forgotten_end

    def _take(self, part: pb.ReadLogResponse) -> bool:
        """Verify and store the batches. Returns whether the cleaner has been at them."""
        batches, end = part.batches, self.saved.end_offset
        header = verify_batch(batches)
        # A read returns whole batches, so the first may begin below the requested offset. At the
        # start of a trimmed log it is kept whole. Elsewhere it is an empty batch that stands for
        # cleaned records, and only its part beyond the copy is stored.
        if header.base_offset < end and end == self.saved.start_offset:
            end = header.base_offset
        elif header.base_offset < end and not header.records_count:
            rest = empty_batch(end, header.next_offset, header.leader_epoch)
            batches = rest + batches[header.size :]
        base_offset, position, is_cleaned = end, 0, False
        while position < len(batches):
            header = verify_batch(batches, position)
            if header.base_offset != end:
                raise CorruptBatchError(
                    f"{self.topic.name}-{self._partition} has a batch at offset "
                    f"{header.base_offset}, and the one before it ends at {end}"
                )
            is_cleaned |= header.records_count <= header.last_offset_delta
            if header.is_transactional:
                self._take_transactional(header)
            position, end = position + header.size, header.next_offset
        self._writer = self._writer or self._folder.new_chunk(self.name, base_offset)
        self._writer.write(batches)
        self.saved = self.saved._replace(
            end_offset=end, forgotten_end=part.forgotten_end, last_batch=_mark(header)
        )
        return is_cleaned

    def _take_transactional(self, header: BatchHeader) -> None:
        assert self._first is not None, "a log is copied after its cut"
        if not self.saved.has_transactions:
            self.saved = self.saved._replace(has_transactions=True)
        if is_marker(header):
            self._markers.add(self.name, header, self._first.end_offset)

    async def _finish_chunk(self) -> None:
        if self._writer is None:
            return
        writer, self._writer = self._writer, None
        chunk = await self._calls.blocking(writer.finish, self.saved.end_offset)
        writer.close()
        self.saved = self.saved._replace(chunks=(*self.saved.chunks, chunk))
        # A small chunk is cheaper to copy again than to note.
        if chunk.size >= CHUNK_BYTES // 4:
            await self._calls.blocking(self._earlier.note, self.name, self.saved)

    def _drop_chunk(self) -> None:
        if self._writer is not None:
            self._writer.close()
            self._writer = None


def _mark(header: BatchHeader) -> str:
    return f"{header.leader_epoch}-{header.crc:08x}"


async def create(calls: Calls, folder: Folder, progress: Progress, verify: bool = False) -> Created:
    """Add a backup to the locked folder. With `verify`, read every chunk that it builds on."""
    began_ms = round(calls.clock.wall_ms())
    image = await calls.connect()
    if is_restoring(image):
        raise LogdError(
            "this cluster is being restored",
            hint="finish `logd backup restore` first",
            retriable=True,
        )
    assert image.cluster_id is not None, "a cluster that answers is formed"
    earlier = await calls.blocking(Earlier, folder, image.cluster_id.hex(), began_ms, verify)
    for topic in [each for each in image.topics.values() if each.restore_source]:
        progress.say(f"{topic.name} is being restored, and is left out")
        image = replay(image, [TopicDeleted(topic.topic_id)])
    markers, has_transactions = CopiedMarkers(), TRANSACTION_TOPIC_ID in image.topics
    if has_transactions:
        image = replay(image, [TopicDeleted(TRANSACTION_TOPIC_ID)])
        await wait_for_commits(calls)
    copies = [
        _LogCopy(calls, folder, earlier, markers, topic=topic, partition=state.partition)
        for topic in image.topics_by_name()
        for state in topic.partitions
    ]
    groups = [each for each in copies if each.topic.internal]
    others = [each for each in copies if not each.topic.internal]
    await in_parallel(_LogCopy.load, copies)
    progress.begin("verifying the earlier", sum(x.size for each in copies for x in each.suspects))
    await in_parallel(lambda each: each.check(progress), copies)
    await in_parallel(_LogCopy.cut, groups, _ENDS_AT_ONCE)
    of_groups = Progress(lambda _: None, progress.say)
    await in_parallel(lambda each: each.copy(of_groups), groups)
    queues = [each for each in others if is_queue(each.topic.config)]
    await in_parallel(_LogCopy.cut, queues, _ENDS_AT_ONCE)
    # The queues have had their first cut, so this one is their second. With transactions every log
    # is cut twice here, each time after the commits under way have reached all their partitions.
    for _ in range(2 if has_transactions else 1):
        if has_transactions:
            await wait_for_commits(calls)
        await in_parallel(_LogCopy.cut, others, _ENDS_AT_ONCE)
    progress.begin("copying", sum(each.missing_bytes for each in others))
    await in_parallel(lambda each: each.copy(progress), others)
    copied_bytes = of_groups.done + progress.done
    is_first_use = not has_transactions and any(each.saved.has_transactions for each in others)
    if is_first_use and TRANSACTION_TOPIC_ID in (await calls.read_image()).topics:
        progress.say("the cluster has begun to use transactions, so the ends are noted again")
        backup, more_bytes = await create(calls, folder, progress)
        return Created(backup, copied_bytes + more_bytes)
    for topic_id in {each.topic.topic_id for each in copies if not each.is_complete}:
        progress.say(f"{image.topics[topic_id].name} was deleted meanwhile, and is left out")
        image = replay(image, [TopicDeleted(topic_id)])
    logs = {each.name: each.result() for each in copies if each.topic.topic_id in image.topics}
    backup = Backup(earlier.next_number, calls.new_id(), began_ms, image, logs)
    if earlier.was_interrupted or any(each.restarts or not each.is_complete for each in copies):
        await calls.blocking(note_unused_chunks, folder)
    await calls.blocking(folder.commit, backup)
    await calls.blocking(earlier.finish)
    return Created(backup, copied_bytes)
