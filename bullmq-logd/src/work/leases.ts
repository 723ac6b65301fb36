import type { Topic } from "../cluster/topic";
import { clearTimeout, Signal, setTimeout } from "../timing";
import { RETURNED, type Run, Session, type SessionOwner } from "./session";

/** A job that has not started after so long goes back to the queue, uncounted. */
const UNCLAIMED_MS = 20;
const PULL_MAX = 1_000;

export interface LeaseOptions {
  timeoutMs: number;
  label: string;
  concurrency: number;
  cancelled(run: Run): void;
  failed(error: Error): void;
}

/** The jobs of one worker: a session for each partition, and no job that cannot start at once. */
export class Leases implements SessionOwner {
  readonly timeoutMs: number;
  readonly label: string;
  /** Jobs that the worker has taken, until their answer is committed. */
  busy = 0;
  isStopping = false;
  private readonly sessions: Session[] = [];
  private readonly signal = new Signal();
  private readonly ready: Run[] = [];
  /** How many jobs the worker is believed to run at once. It can change that unseen. */
  private slots: number;
  private takers = 0;
  /** The takers whose slot is still `busy`, because they ask together with an answer. */
  private followers = 0;
  private waiters = 0;
  private interrupts = 0;
  private turn = 0;
  /** How many responses have carried jobs. */
  private deliveries = 0;
  /** How many of them have told of further jobs. */
  private backlogs = 0;
  private unclaimedTimer?: NodeJS.Timeout;
  private isClosed = false;

  constructor(
    private readonly topic: Topic,
    private readonly options: LeaseOptions,
  ) {
    this.timeoutMs = options.timeoutMs;
    this.label = options.label;
    this.slots = options.concurrency;
  }

  get wantsJob(): boolean {
    return this.waiters > 0 && !this.ready.length;
  }

  get isAttached(): boolean {
    return this.sessions.some((session) => session.isAttached);
  }

  /** Opens the sessions, and waits a moment for them. They go on trying afterwards. */
  async start(): Promise<void> {
    if (this.isClosed) return;
    this.topic.on("refreshed", this.matchPartitions);
    this.matchPartitions();
    await this.until(() => this.sessions.every((session) => session.isAttached), 2_000);
  }

  /** Resolves to false at the timeout, and to undefined at an `interrupt`. */
  async until(holds: () => boolean, timeoutMs: number): Promise<boolean | undefined> {
    const before = this.interrupts;
    const isInterrupted = () => this.interrupts !== before || this.isClosed;
    const hasHeld = await this.signal.until(() => holds() || isInterrupted(), timeoutMs);
    return isInterrupted() ? undefined : hasHeld;
  }

  /** Has conditions of `until` checked again. */
  notify(): void {
    this.signal.notify();
  }

  /** The next job, if one waits. With `fillsSlots`, jobs for all free slots come with it. */
  async take(fillsSlots: boolean): Promise<Run | undefined> {
    this.isStopping = false;
    for (;;) {
      const before = this.deliveries;
      const run = await this.takeOnce(fillsSlots);
      // A response may have too few jobs for all takers, for their size or under a quota.
      if (run || this.deliveries === before || this.isStopping || this.isClosed) return run;
    }
  }

  /** The next job for a slot that is busy until its answer is committed. */
  async takeNext(): Promise<Run | undefined> {
    this.followers++;
    const run = await this.take(false);
    this.followers--;
    return run;
  }

  private async takeOnce(fillsSlots: boolean): Promise<Run | undefined> {
    const first = this.turn++;
    this.takers++;
    for (let step = 0; step < this.sessions.length; step++) {
      if (this.ready.length >= (step ? 1 : this.takers)) break;
      const session = this.sessions[(first + step) % this.sessions.length] as Session;
      // BullMQ starts a job only after it has asked for one more, so that must take no round trip.
      const isKnownEmpty = fillsSlots && session.waiting === 0 && this.busy > 0 && this.slots > 1;
      if (!session.isAttached || isKnownEmpty) continue;
      const free = fillsSlots ? this.slots - this.busy - this.takers + this.followers : 0;
      await session.pull(1 + Math.min(Math.max(free, 0), PULL_MAX));
    }
    this.takers--;
    const run = this.ready.shift();
    if (run) this.busy++;
    if (run && fillsSlots) this.slots = Math.max(this.slots, this.busy);
    return run;
  }

  /**
   * Waits until `take` has a job, or can pull one. The results are those of `until`.
   *
   * The pulls of busy slots fill the window that a waiter offers. While their jobs end at once,
   * it would therefore get none, and the other slots would stay empty beside a backlog.
   */
  async wait(timeoutMs: number): Promise<boolean | undefined> {
    this.waiters++;
    for (const session of this.sessions) session.flushSoon();
    const { backlogs } = this;
    const hasJob = () => this.ready.length > this.takers || this.backlogs !== backlogs;
    const result = await this.until(hasJob, timeoutMs);
    this.waiters--;
    for (const session of this.sessions) session.flushSoon();
    return result;
  }

  /** Returns a job that was taken and has not started. */
  giveUp(run: Run): void {
    this.busy--;
    run.session.tell(run, RETURNED);
  }

  /** Ends the waits of a worker that pauses or closes. */
  interrupt(): void {
    this.interrupts++;
    this.isStopping = true;
    this.signal.notify();
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.topic.off("refreshed", this.matchPartitions);
    this.signal.notify();
    clearTimeout(this.unclaimedTimer);
    this.giveBack();
    await Promise.all(this.sessions.splice(0).map((session) => session.leave()));
  }

  received(runs: Run[], hasMore: boolean): void {
    this.deliveries++;
    if (hasMore) this.backlogs++;
    this.ready.push(...runs);
    this.unclaimedTimer?.refresh();
    this.unclaimedTimer ??= setTimeout(() => this.giveBack(), UNCLAIMED_MS);
    this.signal.notify();
  }

  cancelled(run: Run): void {
    const at = this.ready.indexOf(run);
    if (at < 0) this.options.cancelled(run);
    else run.session.tell(this.ready.splice(at, 1)[0] as Run, RETURNED);
  }

  attached(): void {
    this.signal.notify();
  }

  failed(error: Error): void {
    this.options.failed(error);
  }

  private giveBack(): void {
    if (this.ready.length && this.busy) this.slots = Math.min(this.slots, this.busy);
    for (const run of this.ready.splice(0)) run.session.tell(run, RETURNED);
  }

  private readonly matchPartitions = (): void => {
    for (const session of this.sessions.splice(this.topic.partitions)) session.leave();
    while (this.sessions.length < this.topic.partitions) {
      this.sessions.push(new Session(this, this.topic, this.sessions.length));
    }
  };
}
