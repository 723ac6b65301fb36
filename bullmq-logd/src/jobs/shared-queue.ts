import type { JobsOptions } from "bullmq";
import type { Cluster } from "../cluster/cluster";
import type { JobAnswer } from "../cluster/messages";
import { BATCH_HEADER_BYTES, partitionFor, recordBytes, type WireRecord } from "../cluster/records";
import { Topic } from "../cluster/topic";
import { type Unit, Writer } from "../cluster/writer";
import { Code, LogdError, unsupported } from "../errors";
import { Deferred, setImmediate } from "../timing";
import type { Leases } from "../work/leases";
import type { Run } from "../work/session";
import type { EventReader } from "./events";
import { placeOf } from "./format";
import type { Note, Placement } from "./notes";
import { Permits } from "./terms";

const HEADER_BYTES_MAX = 64 * 1024;
const CHANGED_JOBS_MAX = 5_000;
const NOTES_BYTES_MAX = 256 * 1024;

export interface Place {
  partition: number;
  offset: number;
}

/** A job to change, with what the change is to leave on it. */
export interface Noted extends Place {
  note?: { text?: Buffer; placement?: Placement };
}

/** A job that a worker of this process runs. */
export interface Active {
  /** What the job's next note is to say. */
  note: Note;
  /** How many lines its log has; undefined until that is known. */
  logs?: number;
  run: Run;
  token: string;
  /** When its lock expires, if the program and not the worker has to extend it. */
  lockedUntilMs?: number;
  leases: Leases;
}

/** One queue, as all backends of a process that name it see it. */
export class SharedQueue {
  readonly topic: Topic;
  readonly permits: Permits;
  /** By id. */
  readonly active = new Map<string, Active>();
  /** The fields of BullMQ's meta data that have no setting, such as `version`. */
  readonly meta = new Map<string, string>();
  /** Those of the open QueueEvents. */
  readonly readers = new Set<EventReader>();
  private readonly writers: Writer[] = [];
  private discards?: { places: Place[]; done: Deferred<number> };
  private turn = Math.floor(Math.random() * 2 ** 20);

  constructor(
    cluster: Cluster,
    name: string,
    private readonly workedQueue: () => string | undefined,
  ) {
    this.topic = new Topic(cluster, name);
    this.permits = new Permits(this.topic);
  }

  /** An id always has the same partition, where it is known to be taken. Needs `topic.ready`. */
  partitionOf(id: string | undefined): number {
    return id ? partitionFor(id, this.topic.partitions) : this.turn++ % this.topic.partitions;
  }

  /** A deduplication id chooses the partition as a job's id does, so only one of them can. */
  partitionOfJob({ deduplication, jobId }: JobsOptions, id: string | undefined): number {
    if (!deduplication) return this.partitionOf(id);
    if (jobId && this.topic.partitions > 1) {
      const what = "the options deduplication and jobId together in a queue of several partitions";
      throw unsupported(what, "leave one out, or use a queue of one partition");
    }
    return this.partitionOf(`${deduplication.id}`);
  }

  /** Throws if the records cannot be stored in one batch. */
  unitOf(records: WireRecord[], isAlone = false): Unit {
    const { name, batchBytesMax, recordBytesMax } = this.topic;
    let bytes = 0;
    for (const record of records) {
      const size = recordBytes(record);
      if (size > HEADER_BYTES_MAX) checkHeaders(record);
      if (size > recordBytesMax) throw tooLarge(`a job for ${name}`, size, recordBytesMax);
      bytes += size;
    }
    if (bytes + BATCH_HEADER_BYTES > batchBytesMax) {
      throw tooLarge(`${isAlone ? "the flow" : "a job"} for ${name}`, bytes, batchBytesMax);
    }
    return { records, bytes, isAlone };
  }

  append(partition: number, units: Unit[]): Promise<number[]> {
    return this.permits.admit(units, () => this.writer(partition).append(units));
  }

  private writer(partition: number): Writer {
    this.writers[partition] ??= new Writer(this.topic, partition, this.workedQueue);
    return this.writers[partition];
  }

  /** How the job with this id is, if the leaders can tell from memory that there is just one. */
  async look(id: string): Promise<JobAnswer | undefined> {
    const place = placeOf(id);
    const answers = await this.topic.everywhere((at) =>
      this.writer(at).look(id, at === place?.partition ? place.offset : -1),
    );
    const found = answers.filter((answer) => answer?.state !== "gone");
    return found.length > 1 ? undefined : found.length ? found[0] : answers[0];
  }

  /** Returns how many of the jobs are changed. */
  async change(action: string, places: Noted[], fields: object = {}): Promise<number> {
    const byPartition = new Map<number, Noted[]>();
    for (const place of places) {
      if (!byPartition.has(place.partition)) byPartition.set(place.partition, []);
      byPartition.get(place.partition)?.push(place);
    }
    let changed = 0;
    for (const [partition, all] of byPartition) {
      for (const some of requestsOf(all)) {
        const notes = some.flatMap(({ offset, note }) => (note ? [{ offset, ...note }] : []));
        const request = { action, offsets: some.map(({ offset }) => offset), notes, ...fields };
        changed += (await this.topic.call(partition, "Queue.Change", request)).count;
      }
    }
    return changed;
  }

  async changeAll(action: string, fields: object = {}): Promise<void> {
    const { topic } = this;
    await topic.everywhere((at) => topic.call(at, "Queue.Change", { action, ...fields }));
  }

  /** Shares one call with the others of this turn of the event loop. False: some job has stayed. */
  async discard(place: Place): Promise<boolean> {
    if (!this.discards) {
      const batch = { places: [], done: new Deferred<number>() };
      this.discards = batch;
      setImmediate(() => {
        this.discards = undefined;
        this.change("discard", batch.places).then(batch.done.resolve, batch.done.reject);
      });
    }
    const { places, done } = this.discards;
    places.push(place);
    return (await done.promise) === places.length;
  }
}

/** The jobs in parts that each fit one request. */
function* requestsOf(jobs: Noted[]): Generator<Noted[]> {
  let [start, bytes] = [0, 0];
  for (const [at, { note }] of jobs.entries()) {
    bytes += note?.text?.length ?? 0;
    if (at + 1 === jobs.length || at + 1 - start === CHANGED_JOBS_MAX || bytes > NOTES_BYTES_MAX) {
      yield jobs.slice(start, at + 1);
      [start, bytes] = [at + 1, 0];
    }
  }
}

function tooLarge(what: string, bytes: number, most: number): LogdError {
  const hint = "send less data, or raise the queue's max.message.bytes";
  return new LogdError(Code.RecordTooLarge, `${what} has ${bytes} bytes, over ${most}`, hint);
}

function checkHeaders(record: WireRecord): void {
  const bytes = Buffer.byteLength([...record.headers].flat().join(""));
  if (bytes > HEADER_BYTES_MAX) {
    const what = `a job's name, options and list of children have ${bytes} bytes, over 64 KiB`;
    throw new LogdError(Code.RecordTooLarge, what, "shorten them, or give it fewer children");
  }
}
