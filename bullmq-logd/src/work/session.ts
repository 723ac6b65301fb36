import { randomBytes } from "node:crypto";
import type { Stream } from "../cluster/channel";
import type { WorkResponse } from "../cluster/messages";
import { decodeBatch, type WireRecord } from "../cluster/records";
import { type Leader, SILENT_MS, type Topic } from "../cluster/topic";
import { Code, closed, isRetriable, LogdError } from "../errors";
import {
  backoffMs,
  clearInterval,
  Deferred,
  now,
  Signal,
  setImmediate,
  setInterval,
} from "../timing";

const FRAME_ENTRIES_MAX = 2_000;
/** Of 1 MiB; the rest is for offsets and for the last entry. */
const FRAME_BYTES_MAX = 512 * 1024;
/** A leader keeps no more progress reports of one job in one frame. */
const FRAME_REPORTS_MAX = 16;
const PING_MS = 5_000;
const LEAVE_MS = 2_000;
const BATCH_BYTES_MAX = 64 * 1024 * 1024;

/** One lease of one job. */
export interface Run {
  session: Session;
  offset: number;
  record: WireRecord;
  failures: number;
  losses: number;
  /** The key of a child whose failure is to fail the job. */
  failedChild?: Buffer;
  parentNote?: Buffer;
  /** Why the job's children have forbidden its latest answer. The run goes on. */
  refusal?: string;
}

/** What a worker says about a job. All but `progress` end the run. */
export type Message = { note?: Buffer; placement?: string; removal?: string } & (
  | { kind: "settled"; result: Buffer; startedMs?: number }
  | {
      kind: "retried";
      delayMs: number;
      counts: boolean;
      error: string;
      awaits?: boolean;
      unstarted?: boolean;
      child?: Buffer;
    }
  | { kind: "failed"; reason: string; error: string; traceback: string }
  | { kind: "progress"; value: Buffer; isLog: boolean }
);

export const RETURNED: Message = {
  kind: "retried",
  delayMs: 0,
  counts: false,
  error: "",
  unstarted: true,
};

interface Entry {
  run: Run;
  offset: number;
  message: Message;
  wasSent: boolean;
  done: Deferred<boolean>;
}

export interface SessionOwner {
  readonly timeoutMs: number;
  /** What operators see of the worker. */
  readonly label: string;
  /** Whether a job should be sent as soon as there is one. */
  readonly wantsJob: boolean;
  /** The worker pauses or closes, and must not wait for ever for a leader to take its answers. */
  readonly isStopping: boolean;
  /** `hasMore`: further jobs wait, and no limit of the queue holds them back. */
  received(runs: Run[], hasMore: boolean): void;
  cancelled(run: Run): void;
  attached(): void;
  failed(error: Error): void;
}

/** A worker's session at one partition: the client's side of `Queue.Work`, through failovers. */
export class Session {
  isAttached = false;
  /** How many jobs waited at the latest response, until this turn of the event loop ends. */
  waiting?: number;
  private readonly number = Number(randomBytes(8).readBigUInt64BE() >> 12n) + 1;
  /** The runs without an answer. */
  private readonly held = new Map<number, Run>();
  private readonly cancelled = new Set<Run>();
  private readonly signal = new Signal();
  private outbox: Entry[] = [];
  private unconfirmed: { sequence: number; entries: Entry[]; pulled?: Deferred }[] = [];
  private wanted?: { count: number; pulled: Deferred };
  private stream?: Stream;
  private topicId = "";
  private attempt = 0;
  private sequence = 0;
  private received = 0;
  private toldWindow = 0;
  private owesReceipt = false;
  private ping = { sequence: 0, sentMs: 0, isHeard: true };
  private trustedUntilMs = 0;
  private isFlushDue = false;
  private state: "open" | "leaving" | "left" = "open";

  constructor(
    private readonly owner: SessionOwner,
    private readonly topic: Topic,
    readonly partition: number,
  ) {
    this.keepAttached();
  }

  holds(run: Run): boolean {
    return this.held.get(run.offset) === run;
  }

  /** Whether no other worker can have been given the job for lack of heartbeats. */
  trusts(run: Run): boolean {
    return this.holds(run) && now() < this.trustedUntilMs;
  }

  /** Resolves at the commit, or to false if the lease is lost. */
  tell(run: Run, message: Message): Promise<boolean> {
    if (!this.holds(run)) return Promise.resolve(false);
    if (message.kind !== "progress") this.held.delete(run.offset);
    run.refusal = undefined;
    const entry = {
      run,
      offset: run.offset,
      message,
      wasSent: false,
      done: new Deferred<boolean>(),
    };
    this.outbox.push(entry);
    this.flushSoon();
    return entry.done.promise;
  }

  /** Asks once for jobs. Resolves when the owner has got those that there are. */
  pull(count: number): Promise<void> {
    this.wanted ??= { count: 0, pulled: new Deferred() };
    this.wanted.count += count;
    this.flushSoon();
    return this.wanted.pulled.promise;
  }

  /** Whatever is due by the end of this turn of the event loop shares one frame. */
  flushSoon(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    setImmediate(() => {
      this.isFlushDue = false;
      this.waiting = undefined;
      while (this.isAttached && this.hasNews()) this.send(this.frame());
    });
  }

  /** Ends the session after its answers. A job that is still held counts a loss. */
  async leave(): Promise<void> {
    if (this.state !== "open") return;
    this.state = "leaving";
    if (this.isAttached) {
      while (this.outbox.length) this.send(this.frame());
      // Jobs that are on their way here must not count a loss.
      this.send({ leave: true, received: this.held.size ? this.received : 0 });
      await this.signal.until(() => !this.isAttached, LEAVE_MS);
    }
    this.state = "left";
    this.stream?.cancel(closed());
    this.detach();
    this.abandon();
  }

  private async keepAttached(): Promise<void> {
    let failures = 0;
    let reportMs = now() + this.topic.cluster.settings.timeoutMs;
    while (this.state === "open") {
      const error = await this.serve(failures > 0).catch((error: Error) => error);
      if (this.isAttached)
        [failures, reportMs] = [0, now() + this.topic.cluster.settings.timeoutMs];
      this.detach();
      if (this.state !== "open") return;
      const isLasting = !isRetriable(error);
      if (isLasting || now() >= reportMs) {
        reportMs = now() + this.topic.cluster.settings.timeoutMs;
        this.owner.failed(error);
        if (this.owner.isStopping) this.abandon();
      }
      const waitMs = isLasting ? PING_MS : backoffMs(failures);
      failures++;
      await this.signal.until(() => this.state !== "open", waitMs);
    }
  }

  /** Runs one stream, and returns why it has ended. */
  private async serve(hasFailed: boolean): Promise<LogdError> {
    await (hasFailed ? this.topic.refresh() : this.topic.ready());
    if (this.state !== "open") return closed();
    if (this.topicId !== this.topic.id) {
      this.forget(this.offsets());
      [this.topicId, this.received] = [this.topic.id, 0];
    }
    const leader = this.topic.leader(this.partition);
    const stream = leader.channel.stream("Queue.Work", (response) => this.receive(response));
    this.stream = stream;
    this.sequence = this.toldWindow = 0;
    const attach = {
      topicId: leader.topicId,
      partition: this.partition,
      session: this.number,
      attempt: ++this.attempt,
      timeoutMs: this.owner.timeoutMs,
      held: this.offsets(),
      batchBytesMax: BATCH_BYTES_MAX,
      worker: this.owner.label,
      knowsKin: true,
    };
    this.sendPing({ attach });
    const timer = setInterval(() => this.watch(leader, stream), SILENT_MS);
    return stream.result.finally(() => clearInterval(timer));
  }

  private watch(leader: Leader, stream: Stream): void {
    this.tellCancels();
    const ageMs = now() - this.ping.sentMs;
    const replaced = this.topic.replaced(this.partition, leader);
    if (replaced) {
      stream.cancel(replaced);
    } else if (this.ping.isHeard) {
      // A ping tells a slow commit from a leader that is gone.
      const isDue = ageMs >= PING_MS || this.unconfirmed.length > 0;
      if (isDue && this.state === "open") this.sendPing({ window: this.toldWindow });
      this.topic.ready().catch(() => {});
    } else if (ageMs >= this.owner.timeoutMs) {
      stream.cancel(leader.channel.broken("silent"));
    } else if (ageMs >= SILENT_MS) {
      this.topic.refreshSoon();
    }
  }

  /** What the stream has not confirmed is repeated on the next. */
  private detach(): void {
    this.isAttached = false;
    this.stream = undefined;
    this.outbox = [...this.unconfirmed.flatMap((frame) => frame.entries), ...this.outbox];
    for (const { pulled } of this.unconfirmed.splice(0)) pulled?.resolve();
    this.wanted?.pulled.resolve();
    this.wanted = undefined;
    this.signal.notify();
  }

  private offsets(): number[] {
    return [...new Set([...this.held.keys(), ...this.outbox.map((entry) => entry.offset)])];
  }

  /** The leader does not hold these. It cannot say whether an answer that was sent has counted. */
  private forget(offsets: number[]): void {
    const gone = new Set(offsets);
    for (const offset of gone) this.held.delete(offset);
    for (const entry of this.outbox) if (gone.has(entry.offset)) entry.done.resolve(entry.wasSent);
    this.outbox = this.outbox.filter((entry) => !gone.has(entry.offset));
  }

  private receive(response: WorkResponse): void {
    if (response.heard === this.ping.sequence) {
      this.ping.isHeard = true;
      this.trustedUntilMs = this.ping.sentMs + this.owner.timeoutMs;
    }
    if (response.lost.length) this.forget(response.lost);
    for (const { offset, reason } of response.refused) this.refuse(offset, reason);
    this.confirm(response.confirmed);
    if (response.ended) {
      this.stream?.cancel(new LogdError(Code.Timeout, "the worker's session has ended", "", true));
      this.abandon();
      return;
    }
    if (response.confirmed && !this.isAttached) {
      this.isAttached = true;
      this.owner.attached();
    } else if (response.confirmed || response.lease) {
      this.waiting = response.waiting;
    }
    if (response.lease && this.state === "open") this.take(response);
    for (const offset of response.cancelled) {
      const run = this.held.get(offset);
      if (run) this.cancelled.add(run);
    }
    if (response.cancelled.length) this.tellCancels();
    this.flushSoon();
  }

  /** It is repeated until the runs end, because BullMQ hears it only once their processors run. */
  private tellCancels(): void {
    for (const run of this.cancelled) {
      if (this.holds(run)) this.owner.cancelled(run);
      else this.cancelled.delete(run);
    }
  }

  /** The leader has not taken the answer for this job, so it must not be repeated. */
  private refuse(offset: number, reason: string): void {
    for (const { entries } of this.unconfirmed) {
      const at = entries.findIndex((e) => e.offset === offset && e.message.kind !== "progress");
      for (const { run, done } of at < 0 ? [] : entries.splice(at, 1)) {
        run.refusal = reason;
        this.held.set(offset, run);
        done.resolve(false);
      }
    }
  }

  private confirm(sequence: number): void {
    while ((this.unconfirmed[0]?.sequence ?? Infinity) <= sequence) {
      const frame = this.unconfirmed.shift();
      for (const entry of frame?.entries ?? []) entry.done.resolve(true);
      frame?.pulled?.resolve();
    }
  }

  /** Gives up every lease, and every answer that is not confirmed. */
  private abandon(): void {
    const entries = [
      ...this.unconfirmed.flatMap((frame) => frame.entries.splice(0)),
      ...this.outbox,
    ];
    for (const entry of entries) entry.done.resolve(false);
    this.outbox = [];
    this.held.clear();
  }

  private take(response: WorkResponse): void {
    const { lease, limited, offsets, records, failures, losses, kin, waiting } = response;
    this.received = lease;
    this.owesReceipt = limited;
    const runs = decodeBatch(records).map((record, at) => ({
      session: this,
      offset: offsets[at] as number,
      record,
      failures: failures[at] ?? 0,
      losses: losses[at] ?? 0,
    }));
    for (const run of runs) this.held.set(run.offset, run);
    for (const each of kin) Object.assign(this.held.get(each.offset) ?? {}, each);
    this.owner.received(runs, waiting > 0 && !limited);
  }

  private hasNews(): boolean {
    if (this.state !== "open") return false;
    const offersRoom = this.toldWindow > this.held.size;
    return (
      this.outbox.length > 0 ||
      !!this.wanted ||
      this.owesReceipt ||
      offersRoom !== this.owner.wantsJob
    );
  }

  private frame(): object {
    const entries = this.outbox.splice(0, frameSize(this.outbox));
    // A job that is leased before the last repeated answer could be taken for that answer's job.
    const isLast = !this.outbox.length && this.state === "open";
    const wanted = isLast ? this.wanted : undefined;
    if (wanted) this.wanted = undefined;
    this.toldWindow = isLast && this.owner.wantsJob ? this.held.size + 1 : 0;
    this.owesReceipt = false;
    if (entries.length || wanted) {
      this.unconfirmed.push({ sequence: this.sequence + 1, entries, pulled: wanted?.pulled });
    }
    return { window: this.toldWindow, pull: wanted?.count ?? 0, ...fieldsOf(entries) };
  }

  private sendPing(fields: object): void {
    this.ping = { sequence: this.sequence + 1, sentMs: now(), isHeard: false };
    this.send({ ping: true, ...fields });
  }

  private send(fields: object): void {
    this.stream?.write({ sequence: ++this.sequence, received: this.received, ...fields });
  }
}

/** How many of the entries fit one frame. */
function frameSize(entries: Entry[]): number {
  const reports = new Map<number, number>();
  let bytes = 0;
  const end = entries.findIndex(({ offset, message }, at) => {
    if (at === FRAME_ENTRIES_MAX || bytes > FRAME_BYTES_MAX) return true;
    for (const value of Object.values(message)) {
      if (typeof value === "string" || value instanceof Buffer) bytes += Buffer.byteLength(value);
    }
    if (message.kind !== "progress") return false;
    const count = (reports.get(offset) ?? 0) + 1;
    reports.set(offset, count);
    return count > FRAME_REPORTS_MAX;
  });
  return end < 0 ? entries.length : end;
}

function fieldsOf(entries: Entry[]): object {
  const settled: number[] = [];
  const results: Buffer[] = [];
  const startedMs: number[] = [];
  const notes: object[] = [];
  const removals: object[] = [];
  const lists = { retried: [] as object[], failed: [] as object[], progress: [] as object[] };
  for (const entry of entries) {
    const { offset, message } = entry;
    entry.wasSent = true;
    const { note: text, placement } = message;
    if (text || placement) notes.push({ offset, text, placement });
    if (message.removal) removals.push({ offset, rule: Buffer.from(message.removal) });
    if (message.kind === "settled") {
      settled.push(offset);
      results.push(message.result);
      startedMs.push(message.startedMs ?? 0);
    } else {
      lists[message.kind].push({ offset, ...message });
    }
  }
  const hasResults = results.some((result) => result.length);
  return { settled, results: hasResults ? results : [], startedMs, notes, removals, ...lists };
}
