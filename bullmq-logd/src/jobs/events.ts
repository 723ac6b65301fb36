import { hostname } from "node:os";
import type { Call } from "../cluster/channel";
import type { Calls, QueueEvent } from "../cluster/messages";
import type { Leader, Topic } from "../cluster/topic";
import { Code, closed, hasCode, LogdError } from "../errors";
import { now, Signal, setImmediate } from "../timing";
import { failureOf, parsed } from "./format";

const POLL_MS = 10_000;
/** A reader that takes longer to catch up is stopped, or far behind. */
const CATCH_UP_MS = 2_000;
const NOW = -1;
let readers = 0;
/** BullMQ's words for the states that it names otherwise. */
const PREVIOUS: Record<string, string> = {
  waiting: "wait",
  done: "completed",
  held: "waiting-children",
};

type Fields = Record<string, string | number>;
/** An event as Redis's streams have it: its id, and names and values in one list. */
export type Entry = [string, string[]];

/** The JSON that BullMQ parses. Other clients may have stored anything. */
function json(data: Buffer): string {
  const text = data.toString();
  return parsed(text) === undefined ? JSON.stringify(text || null) : text;
}

function isEnd({ kind }: QueueEvent): boolean {
  return kind === "done" || kind === "failed";
}

function jobIdOf(event: QueueEvent, partition: number): string {
  return event.id.toString() || `${partition}-${event.offset}`;
}

/** Whether these events alone show that a job waits or runs after them. */
function leavesWork(events: QueueEvent[]): boolean {
  const last = new Map(events.map((event) => [event.offset, event]));
  return [...last.values()].some(
    ({ kind, delayMs, held }) => kind === "leased" || (kind === "added" && !delayMs && !held),
  );
}

/** BullMQ's events for one of logd's. */
function translate(event: QueueEvent, partition: number, attemptsMade?: number): Fields[] {
  const jobId = jobIdOf(event, partition);
  if (event.deduplicationId.length) return translateDeduplication(event, partition, jobId);
  const waits = (prev?: string): Fields =>
    event.delayMs
      ? { event: "delayed", jobId, delay: event.atMs + event.delayMs }
      : { event: "waiting", jobId, ...(prev && { prev }) };
  switch (event.kind) {
    case "added": {
      const state = event.held ? { event: "waiting-children", jobId } : waits();
      return [{ event: "added", jobId, name: event.name.toString() }, state];
    }
    case "held":
      return [{ event: "waiting-children", jobId, prev: "active" }];
    case "released":
      return [waits("waiting-children")];
    case "deduplicated":
      return [{ event: "duplicated", jobId }];
    case "leased":
      return [{ event: "active", jobId, prev: "waiting" }];
    case "progress":
      return [{ event: "progress", jobId, data: json(event.data) }];
    case "retried":
    case "returned":
      return [waits("active")];
    case "lost":
      return [waits("active"), { event: "stalled", jobId }];
    case "revived":
      return [waits(event.reason === "done" ? "completed" : "failed")];
    case "due":
      return [waits(event.reason === "held" ? "waiting-children" : "delayed")];
    case "rescheduled":
      return event.delayMs ? [waits()] : [];
    case "done":
      return [{ event: "completed", jobId, returnvalue: json(event.data), prev: "active" }];
    case "failed": {
      const failedReason = failureOf(event.reason, event.data.toString());
      const failed = { event: "failed", jobId, failedReason, prev: "active" };
      const exhausted = {
        event: "retries-exhausted",
        jobId,
        ...(attemptsMade && { attemptsMade }),
      };
      return event.reason === "attempts" ? [failed, exhausted] : [failed];
    }
    case "discarded":
      return [{ event: "removed", jobId, prev: PREVIOUS[event.reason] ?? event.reason }];
    default:
      return translateForQueue(event, partition);
  }
}

/** `jobId` is that of the job that is dropped or replaced. */
function translateDeduplication(event: QueueEvent, partition: number, jobId: string): Fields[] {
  // BullMQ says nothing of a job that comes too late to replace another.
  if (event.reason === "late") return [];
  const deduplicated = {
    event: "deduplicated",
    jobId: event.holderId.toString() || `${partition}-${event.holder}`,
    deduplicationId: event.deduplicationId.toString(),
    deduplicatedJobId: jobId,
  };
  const removed = { event: "removed", jobId, prev: "delayed" };
  return event.reason === "replaced" ? [removed, deduplicated] : [deduplicated];
}

function translateForQueue({ kind, data, reason }: QueueEvent, partition: number): Fields[] {
  if (kind === "announced") {
    const fields = parsed(data.toString()) as Fields | undefined;
    return typeof fields?.event === "string" ? [fields] : [];
  }
  // Each partition is paused, and a throttle is a rate limit.
  const isPause = (kind === "paused" || kind === "resumed") && reason !== "throttle";
  return isPause && partition === 0 ? [{ event: kind }] : [];
}

/**
 * The events of all partitions of a queue, with one waiting call at each.
 *
 * An event's id holds the cursor of every partition, so that `lastEventId` continues behind it.
 */
export class EventReader {
  /** What `getQueueEvents` shows as its address. */
  private readonly name = `${hostname()}:${process.pid}:${++readers}`;
  private cursors: number[][] = [];
  /** For partitions without a cursor. */
  private sinceMs = 0;
  private topicId = "";
  private readonly polling = new Set<number>();
  private readonly calls = new Set<Call<unknown>>();
  private readonly signal = new Signal();
  private entries: Entry[] = [];
  private error?: unknown;
  private isClosed = false;

  constructor(private readonly topic: Topic) {}

  /** `$` is now, a time in milliseconds such as `0-0` is that time, and an event's id is itself. */
  async start(id: string): Promise<void> {
    await this.topic.ready();
    const [, sinceMs] = /^(\d+)(?:-\d+)?$/.exec(id) ?? [];
    if (id === "$") {
      const pages = await this.topic.everywhere((at) => this.ask(at, { sinceMs: NOW }, 0));
      this.cursors = pages.map((page) => page.cursor);
    } else if (sinceMs) {
      this.sinceMs = Number(sinceMs);
    } else if (/^@[-\d._]+$/.test(id)) {
      const parts = id.slice(1).split("_");
      this.cursors = parts.map((part) => (part ? part.split(".").map(Number) : []));
    } else {
      const what = `lastEventId is ${JSON.stringify(id)}`;
      throw new LogdError(Code.Config, what, "give the id of an event, or 0-0 for the oldest");
    }
    this.topicId = this.topic.id;
  }

  /** The next events; none if the time runs out. */
  async read(timeoutMs: number): Promise<Entry[]> {
    const isOver = () => this.entries.length > 0 || !!this.error || this.isClosed;
    for (let at = 0; at < this.topic.partitions; at++) if (!this.polling.has(at)) this.poll(at);
    await this.signal.until(isOver, timeoutMs);
    const { entries, error } = this;
    if (this.isClosed) return [];
    if (entries.length) this.entries = [];
    else this.error = undefined;
    if (error && !entries.length) throw error;
    this.signal.notify();
    return entries;
  }

  /** Resolves when the listeners have heard of every end that a job of this id has had so far. */
  async catchUpWith(jobId: string): Promise<void> {
    const deadlineMs = now() + CATCH_UP_MS;
    const until = async (holds: () => boolean) =>
      now() < deadlineMs && this.signal.until(() => this.isClosed || holds(), deadlineMs - now());
    await this.topic.everywhere(async (at) => {
      for (;;) {
        const cursor = this.cursors[at];
        const { events, atEnd } = await this.ask(at, { cursor, sinceMs: this.sinceMs }, 0);
        if (atEnd && !events.some((it) => isEnd(it) && jobIdOf(it, at) === jobId)) return;
        if (!(await until(() => this.cursors[at] !== cursor))) return;
      }
    });
    await until(() => !this.entries.length);
    // BullMQ emits what it has read in a later microtask.
    await new Promise((resolve) => setImmediate(resolve));
  }

  close(): void {
    this.isClosed = true;
    for (const call of this.calls) call.cancel(closed());
    this.signal.notify();
  }

  /** Goes on until the partition has events. The next `read` starts it again. */
  private async poll(partition: number): Promise<void> {
    this.polling.add(partition);
    try {
      while (!this.isClosed && partition < this.topic.partitions && !(await this.page(partition)));
    } catch (error) {
      this.error = error;
    }
    this.polling.delete(partition);
    this.signal.notify();
  }

  /** Returns whether it has added entries. */
  private async page(partition: number): Promise<boolean> {
    const page = await this.ask(partition, undefined, POLL_MS).catch(async (error) => {
      if (!hasCode(error, Code.OffsetOutOfRange)) throw error;
      await this.topic.refresh();
      this.cursors[partition] = [];
      // Retention has passed the cursor: say so once, and go on with the oldest event.
      if (this.topicId === this.topic.id) throw error;
    });
    if (!page) return false;
    const mayBeDrained = page.atEnd && page.events.some(isEnd) && !leavesWork(page.events);
    const isDrained = mayBeDrained && (await this.isDrainedAt(partition, page.cursor));
    const failures = await this.failuresOf(partition, page.events);
    const before = this.entries.length;
    for (const event of page.events) {
      this.cursors[partition] = event.cursor;
      for (const fields of translate(event, partition, failures.get(event.offset)))
        this.add(fields);
    }
    this.cursors[partition] = page.cursor;
    if (isDrained) this.add({ event: "drained" });
    return this.entries.length > before;
  }

  private add(fields: Fields): void {
    const id = `@${Array.from(this.cursors, (cursor) => cursor?.join(".")).join("_")}`;
    this.entries.push([id, Object.entries(fields).flat().map(String)]);
  }

  /** By offset, the failed runs of the jobs that have used up their attempts. */
  private async failuresOf(partition: number, events: QueueEvent[]): Promise<Map<number, number>> {
    const offsets = events
      .filter(({ reason }) => reason === "attempts")
      .map(({ offset }) => offset);
    if (!offsets.length) return new Map();
    const { jobs } = await this.topic.call(partition, "Queue.Await", { offsets });
    return new Map(jobs.map((job) => [job.offset, job.failures]));
  }

  /** The counts are later than the cursor, so they tell only if no event lies between. */
  private async isDrainedAt(partition: number, cursor: number[]): Promise<boolean> {
    const all = await this.topic.everywhere((at) => this.topic.call(at, "Queue.Describe"));
    if (all.some(({ waiting, leased }) => waiting || leased)) return false;
    return !(await this.ask(partition, { cursor }, 0)).events.some(isEnd);
  }

  private ask(partition: number, from: object | undefined, waitMs: number) {
    const begin = ({ channel }: Leader): Call<Calls["Queue.Events"]> => {
      if (this.isClosed) throw closed();
      // The queue was deleted and made again.
      if (!from && this.topicId !== this.topic.id)
        [this.topicId, this.cursors] = [this.topic.id, []];
      const place = from ?? { cursor: this.cursors[partition], sinceMs: this.sinceMs };
      const request = {
        queue: this.topic.name,
        partition,
        maxWaitMs: waitMs,
        reader: this.name,
        ...place,
      };
      const call = channel.call("Queue.Events", request);
      this.calls.add(call);
      return { ...call, result: call.result.finally(() => this.calls.delete(call)) };
    };
    return this.topic.atLeader(partition, begin, { waitMs });
  }
}
