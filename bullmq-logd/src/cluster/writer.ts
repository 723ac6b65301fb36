import { util } from "protobufjs";
import { Code, hasCode, LogdError } from "../errors";
import { Deferred, nextTick, now, setTimeout } from "../timing";
import { type Call, type Channel, errorOf } from "./channel";
import type { JobAnswer, ProduceResult } from "./messages";
import { ProduceStream } from "./produce-stream";
import {
  BATCH_HEADER_BYTES,
  encodeBatch,
  type Producer,
  recordBytes,
  type WireRecord,
} from "./records";
import type { Leader, Topic } from "./topic";

const BATCH_RECORDS_MAX = 10_000;
/** A stream that has been idle for so long is closed, and no longer keeps the process alive. */
const IDLE_MS = 1_000;
const SENT_BY = "logd-sent-by";

/** Records that go into one batch together. */
export interface Unit {
  records: WireRecord[];
  bytes: number;
  /** The leader may refuse it for its content, so it must not share a batch. */
  isAlone?: boolean;
  /** Set by the writer if the leader has dropped it: the id of the job that stands for it. */
  holderId?: string;
}

interface Append {
  units: Unit[];
  /** The offset of the first record of each unit that is stored. */
  offsets: number[];
  deadlineMs?: number;
  done: Deferred<number[]>;
}

type Batch = { append: Append; unit: Unit }[];

/**
 * The idempotent producer of one partition.
 *
 * One batch is under way at a time. It is repeated with the same sequence until a leader answers,
 * and what arrives meanwhile forms the next one.
 */
export class Writer {
  private appends: Append[] = [];
  private isBusy = false;
  private producer?: Producer;
  private stream?: ProduceStream;
  private idleTimer?: NodeJS.Timeout;
  /** The last refusal of the current batch for lack of room, and the attempts that had none. */
  private refusal?: LogdError;
  private unrefused = 0;

  constructor(
    private readonly topic: Topic,
    private readonly partition: number,
    /** The queue of a job that this process is running, if there is one. */
    private readonly workedQueue: () => string | undefined,
  ) {}

  /** Stores the units in their order, and returns the offset of each. */
  append(units: Unit[]): Promise<number[]> {
    const deadlineMs = now() + this.topic.cluster.settings.timeoutMs;
    const append = { units, offsets: [], deadlineMs, done: new Deferred<number[]>() };
    this.appends.push(append);
    if (!this.isBusy) {
      this.isBusy = true;
      // The adds of this callback share the batch, which leaves without another turn of the loop.
      nextTick(() => this.drain());
    }
    return append.done.promise;
  }

  /** How a job is at present, by its id or else its offset. Undefined: a call has to tell. */
  async look(jobId: string, offset: number): Promise<JobAnswer | undefined> {
    const { topic, partition } = this;
    if (!topic.hasLeader(partition)) return undefined;
    const { channel, topicId } = topic.leader(partition);
    // Another stream would end the batch that is under way.
    if (!channel.hasFeature("job-questions") || (this.isBusy && this.stream?.channel !== channel))
      return undefined;
    const question = { topicId, partition, offset, jobId: Buffer.from(jobId), noWait: true };
    const answer = await this.streamTo(channel).ask(question);
    this.closeWhenIdle();
    return answer;
  }

  private async drain(): Promise<void> {
    while (this.appends.length) {
      const batch = this.nextBatch();
      // The batch has units of the first appends, and only the last of those may have more.
      const owners = this.appends.indexOf(batch.at(-1)?.append as Append) + 1;
      try {
        this.note(batch, await this.send(batch));
        const last = this.appends[owners - 1] as Append;
        const whole = owners - Number(last.offsets.length < last.units.length);
        for (const append of this.appends.splice(0, whole)) append.done.resolve(append.offsets);
        // The time limit is for a cluster that makes no progress, not for a long backlog.
        for (const append of this.appends) append.deadlineMs = undefined;
      } catch (error) {
        if (hasCode(error, Code.QuotaExceeded) && this.markAsFollowUps(batch)) continue;
        this.producer = undefined;
        for (const append of this.appends.splice(0, owners)) append.done.reject(error);
      }
    }
    this.isBusy = false;
    this.closeWhenIdle();
  }

  private closeWhenIdle(): void {
    this.idleTimer ??= setTimeout(() => this.closeIfIdle(), IDLE_MS).unref();
    this.idleTimer.refresh();
  }

  /**
   * Claims a quota's reserve for the jobs that a processor may be waiting for. False: none can be.
   *
   * BullMQ does not tell a backend who calls it, so all jobs of a process that runs one count.
   */
  private markAsFollowUps(batch: Batch): boolean {
    const queue = this.workedQueue();
    const unmarked = batch.filter(({ unit }) => !unit.records[0]?.headers.has(SENT_BY));
    if (queue === undefined || !unmarked.length) return false;
    for (const { unit } of unmarked) {
      for (const { headers } of unit.records) headers.set(SENT_BY, queue);
      unit.bytes = unit.records.reduce((bytes, record) => bytes + recordBytes(record), 0);
    }
    return true;
  }

  private closeIfIdle(): void {
    if (!this.isBusy && !this.stream?.hasQuestions) this.stream?.cancel();
  }

  private note(batch: Batch, result: ProduceResult): void {
    const hasDuplicates = Object.keys(result.deduplicated).length > 0;
    let offset = result.baseOffset;
    for (const { append, unit } of batch) {
      if (hasDuplicates) unit.holderId = this.holderOf(unit, offset, result);
      append.offsets.push(offset);
      offset += unit.records.length;
    }
  }

  /** A job without a deduplication id is dropped only for one that has the same job id. */
  private holderOf({ records }: Unit, offset: number, result: ProduceResult): string | undefined {
    const holder = valueAt(result.deduplicated, offset);
    if (holder === undefined || !records[0]?.headers.has("logd-dedup")) return undefined;
    return valueAt(result.deduplicatedIds, holder)?.toString() ?? `${this.partition}-${holder}`;
  }

  private nextBatch(): Batch {
    const batch: Batch = [];
    let room = this.topic.batchBytesMax - BATCH_HEADER_BYTES;
    for (const append of this.appends) {
      for (let at = append.offsets.length; at < append.units.length; at++) {
        const unit = append.units[at] as Unit;
        const isFull = unit.bytes > room || batch.length >= BATCH_RECORDS_MAX;
        if (batch.length && (isFull || unit.isAlone)) return batch;
        batch.push({ append, unit });
        if (unit.isAlone) return batch;
        room -= unit.bytes;
      }
    }
    return batch;
  }

  private async send(batch: Batch): Promise<ProduceResult> {
    const { cluster } = this.topic;
    const deadlineMs = batch[0]?.append.deadlineMs ?? now() + cluster.settings.timeoutMs;
    const records: WireRecord[] = [];
    let bytes = 0;
    for (const { unit } of batch) {
      for (const record of unit.records) records.push(record);
      bytes += unit.bytes;
    }
    this.producer ??= await cluster.retry(async () => {
      const { producerId, producerEpoch } = await cluster.ask("Log.InitProducerId", {});
      return { id: producerId, epoch: producerEpoch, sequence: 0 };
    }, deadlineMs);
    const producer = this.producer;
    const data = encodeBatch(records, bytes, producer);
    this.unrefused = 0;
    this.refusal = undefined;
    try {
      const begin = (leader: Leader) => this.write(leader, data);
      const result = await this.topic.atLeader(this.partition, begin, { deadlineMs });
      producer.sequence = (producer.sequence + records.length) % 2 ** 31;
      return result;
    } catch (error) {
      if (hasCode(error, Code.OutOfOrderSequence) && producer.sequence) {
        // The leader does not know the batch before this one, so it has not stored this one.
        this.producer = undefined;
        return this.send(batch);
      }
      if (!hasCode(error, Code.Timeout)) throw error;
      if (this.refusal && !this.unrefused) throw this.refusal;
      const what = `the jobs may or may not be in ${this.topic.name}: ${error.what}`;
      throw new LogdError(Code.OutcomeUnknown, what, "a job with a jobId is safe to add again");
    }
  }

  private write({ channel, epoch, topicId }: Leader, data: Buffer): Call<ProduceResult> {
    const stream = this.streamTo(channel);
    const batch = { id: 1, topicId, partition: this.partition, leaderEpoch: epoch, acks: -1 };
    this.unrefused++;
    const result = stream.write(batch, data).then((result) => {
      if (result.error?.code === Code.Overloaded) {
        this.refusal = errorOf(result.error);
        this.unrefused--;
      }
      if (result.error) throw errorOf(result.error);
      return result;
    });
    return { result, cancel: stream.cancel };
  }

  private streamTo(channel: Channel): ProduceStream {
    if (this.stream?.channel !== channel || this.stream.hasEnded) {
      this.stream?.cancel();
      this.stream = new ProduceStream(channel);
    }
    return this.stream;
  }
}

/** protobuf.js spells a key of 64 bits as eight characters. */
function valueAt<T>(byOffset: Record<string, T>, offset: number): T | undefined {
  return byOffset[util.longToHash(offset)] ?? byOffset[offset];
}
