import { hostname } from "node:os";
import type {
  JobJson,
  JobProgress,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  RetryJobOpts,
} from "bullmq";
import {
  Code,
  LogdError,
  lockMismatch,
  missingJob,
  missingLock,
  notInState,
  refusedByChildren,
} from "../errors";
import { hasParent, untilMoved } from "../jobs/dependencies";
import { delayOf, idOf, jsonOf, tracebackOf } from "../jobs/format";
import { allowStalls, ensure, rateSetting } from "../jobs/settings";
import type { Active } from "../jobs/shared-queue";
import { KEEP_ALL, KEEP_DONE, KEEP_FAILED, REMOVE_SELF, type Removal, ruleOf } from "../jobs/terms";
import { Leases } from "../work/leases";
import type { Message, Run } from "../work/session";
import { ChangingBackend } from "./changing";

const SESSION_MS_MIN = 30_000;
const SESSION_MS_MAX = 3_600_000;
const RESULT_BYTES_MAX = 64 * 1024;
const REPORT_BYTES_MAX = 1024;
const TRACEBACK_CHARACTERS_MAX = 7 * 1024;
const TRACES_MAX = 10_000;
/** BullMQ asks again at once after an error. */
const AFTER_ERROR_MS = 5_000;
/** BullMQ's token for a caller that skips the check of the lock. */
const ANY_TOKEN = "0";

/** The job, its id, and two delays that the leader makes needless. */
type Next = [JobJson, string, 0, 0] | [];
type Failure = { failedReason?: string; stacktrace?: string };

/** At most `bytes` of UTF-8, without half a character at the end. */
function cut(text: string, bytes: number): string {
  const data = Buffer.from(text.slice(0, bytes));
  return data.length <= bytes
    ? data.toString()
    : data.toString("utf8", 0, bytes).replace(/\uFFFD$/, "");
}

/** The calls of a worker. It emits `cancelled` with the id of a job that is to stop, until it has. */
export class WorkingBackend extends ChangingBackend {
  readonly minimumBlockTimeout = 0.001;
  protected leases?: Leases;
  private hasWarnedOfRemoval = false;
  private stalled: string[] = [];

  /** Makes this the backend of a worker. */
  protected hire(): void {
    const { lockDuration = 0, name, concurrency = 1 } = this.opts;
    this.leases = new Leases(this.topic, {
      timeoutMs: Math.min(Math.max(Math.ceil(lockDuration) || 0, SESSION_MS_MIN), SESSION_MS_MAX),
      label: `${hostname()}:${process.pid}${name ? ` ${name}` : ""}`,
      concurrency: Math.ceil(concurrency),
      cancelled: (run) =>
        this.emit("cancelled", idOf(run.record, run.session.partition, run.offset)),
      failed: (error) => this.report(error),
    });
  }

  protected async startWork(leases: Leases): Promise<void> {
    const { limiter } = this.opts;
    if (limiter) await ensure(this.topic, "queue.rate", rateSetting(limiter.max, limiter.duration));
    await allowStalls(this.topic, this.opts.maxStalledCount ?? 1);
    await leases.start();
  }

  protected async stopWork(leases: Leases): Promise<void> {
    const { active } = this.queue;
    for (const [id, job] of active) if (job.leases === leases) active.delete(id);
    await leases.close();
  }

  // --- taking jobs

  async moveToActive(token: string): Promise<Next> {
    const { leases } = this;
    if (!leases || !(leases.isAttached || (await this.untilAttached(leases)))) return [];
    return this.begin(leases, await leases.take(true), token);
  }

  /** Reports failures and does not throw them, so that closing a worker never waits for this. */
  private async untilAttached(leases: Leases): Promise<boolean> {
    let hasFailed = false;
    this.waitUntilReady().catch((error) => {
      hasFailed = true;
      leases.notify();
      this.report(error);
    });
    await leases.until(() => leases.isAttached || leases.isStopping || hasFailed, Infinity);
    if (hasFailed) await leases.until(() => leases.isStopping, AFTER_ERROR_MS);
    return leases.isAttached;
  }

  /** The score is when to ask for a job: at once, or after an interruption not at all. */
  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    const hasJob = await this.leases?.wait(blockTimeout * 1000);
    return hasJob === false ? null : { member: "", score: hasJob ? 0 : Infinity };
  }

  async disconnectBlocking(): Promise<void> {
    this.leases?.interrupt();
  }

  async reconnectBlocking(): Promise<void> {}

  private begin(leases: Leases, run: Run | undefined, token: string): Next | Promise<Next> {
    if (!run || this.closing) return [];
    const { queue } = this;
    const id = idOf(run.record, run.session.partition, run.offset);
    const json = jsonOf(id, run);
    const key = queue.traces.size ? queue.placeKey(run) : "";
    const trace = queue.traces.get(key);
    queue.traces.delete(key);
    const starts = Math.max(json.attemptsStarted, trace?.starts ?? 0) + 1;
    queue.active.set(id, { progress: 0, logs: 0, ...trace, starts, run, token, leases });
    if (trace) {
      const { progress, failedReason, stacktrace } = trace;
      Object.assign(json, { progress, failedReason, stacktrace });
    }
    json.attemptsStarted = starts;
    json.processedOn = Date.now();
    json.processedBy = this.opts.name;
    if (run.losses && !trace && !this.opts.skipStalledCheck) this.stalled.push(id);
    if (run.failedChild?.length) json.deferredFailure = `child ${run.failedChild} failed`;
    const next: Next = [json, id, 0, 0];
    if (run.losses <= (this.opts.maxStalledCount ?? 1)) return next;
    return this.judgeStalled(json).then(() => next);
  }

  /** A job may stall without a limit while its scheduler exists, or is not known to be gone. */
  private async judgeStalled(json: JobJson): Promise<void> {
    const key = json.repeatJobKey;
    if (key && (await this.isJobScheduler(key).catch(() => true))) return;
    json.deferredFailure = "job stalled more than allowable limit";
  }

  /** The leader returns the jobs of lost workers. These are those that have come here since. */
  async moveStalledJobsToWait(): Promise<string[]> {
    return this.stalled.splice(0);
  }

  async extendLock(jobId: string, token: string): Promise<number> {
    const job = this.queue.active.get(jobId);
    return Number(job?.token === token && job.run.session.trusts(job.run));
  }

  /** Heartbeats keep the leases. This only tells which are lost. */
  async extendLocks(jobIds: string[], tokens: string[]): Promise<string[]> {
    const kept = await Promise.all(jobIds.map((id, at) => this.extendLock(id, `${tokens[at]}`)));
    return jobIds.filter((_, at) => !kept[at]);
  }

  // --- answers

  private async refusal(jobId: string, command: string): Promise<Error> {
    const job = await this.find(jobId);
    if (!job) return missingJob(jobId, command);
    return job.state === "leased"
      ? missingLock(jobId, command)
      : notInState(jobId, "active", command);
  }

  /** Ends a run, and asks for the next job in the same frame. Resolves at the commit. */
  private async answer(
    jobId: string,
    token: string | undefined,
    command: string,
    message: Message,
    then: { fetchNext?: boolean; isRemoved?: boolean; failure?: Failure } = {},
  ): Promise<Next> {
    const { queue } = this;
    const job = queue.active.get(jobId);
    if (!job) throw await this.refusal(jobId, command);
    if (token && token !== ANY_TOKEN && token !== job.token) throw lockMismatch(jobId, command);
    const { run, leases } = job;
    queue.active.delete(jobId);
    if (message.kind === "retried") this.remember(job, then.failure);
    const committed = run.session.tell(run, message);
    const next = then.fetchNext ? leases.take(false) : undefined;
    const [isCommitted, following] = await Promise.all([committed, next]);
    if (run.refusal) {
      queue.active.set(jobId, job);
      if (following) leases.giveUp(following);
      throw Object.assign(refusedByChildren(run.refusal, jobId, command), { refusal: run.refusal });
    }
    const place = { partition: run.session.partition, offset: run.offset };
    if (isCommitted && then.isRemoved) {
      await queue.discard(place).catch((error) => this.report(error));
    }
    if (isCommitted && message.kind !== "retried" && hasParent(run))
      await untilMoved(queue.topic, [place]);
    leases.busy--;
    if (isCommitted) return this.begin(leases, following, token ?? ANY_TOKEN);
    if (following) leases.giveUp(following);
    throw await this.refusal(jobId, command);
  }

  private remember({ run, starts, progress, logs, ...job }: Active, failure?: Failure): void {
    const { traces } = this.queue;
    const { failedReason, stacktrace } = failure ?? job;
    traces.set(this.queue.placeKey(run), { starts, progress, logs, failedReason, stacktrace });
    if (traces.size > TRACES_MAX) traces.delete(traces.keys().next().value as string);
  }

  /**
   * Gives the answer its rule of removal, unless the job's record has that rule.
   *
   * Returns whether the job has to be removed by a call of its own, which works below cluster level
   * 15 and otherwise tells the program which right it lacks.
   */
  private async askForRemoval(jobId: string, message: Message, option: Removal): Promise<boolean> {
    const isDone = message.kind === "settled";
    const { headers } = this.queue.active.get(jobId)?.run.record ?? {};
    const rule = ruleOf(option);
    if (!headers || rule === (headers.get(isDone ? KEEP_DONE : KEEP_FAILED) ?? KEEP_ALL))
      return false;
    const refusal = rule === KEEP_ALL ? undefined : await this.queue.permits.removalRefusal();
    message.removal = refusal ? KEEP_ALL : rule;
    if (refusal && rule !== REMOVE_SELF && !this.hasWarnedOfRemoval) {
      this.hasWarnedOfRemoval = true;
      const name = isDone ? "removeOnComplete" : "removeOnFail";
      process.emitWarning(`${name} removes no jobs of ${this.topic.name}: ${refusal.message}`);
    }
    return !!refusal && rule === REMOVE_SELF;
  }

  async moveToCompleted(
    job: { id?: string },
    returnValue: unknown,
    removeOnComplete: Removal,
    token: string,
    fetchNext: boolean,
  ): Promise<{ result: Next | undefined; finishedOn: number }> {
    const result = Buffer.from(JSON.stringify(returnValue) ?? "");
    if (result.length > RESULT_BYTES_MAX) {
      const what = `the result of job ${job.id} has ${result.length} bytes, over 64 KiB`;
      const error = new LogdError(Code.RecordTooLarge, what, "store it, and return where it is");
      // By this name, BullMQ fails the job without running it again.
      throw Object.assign(error, { name: "UnrecoverableError" });
    }
    const finishedOn = Date.now();
    const message: Message = { kind: "settled", result };
    const option = removeOnComplete ?? this.opts.removeOnComplete;
    const isRemoved = await this.askForRemoval(`${job.id}`, message, option);
    const next = await this.answer(`${job.id}`, token, "moveToFinished", message, {
      fetchNext,
      isRemoved,
    });
    return { result: fetchNext ? next : undefined, finishedOn };
  }

  async moveToFailed(
    job: Pick<MinimalJob, "id" | "opts" | "attemptsMade" | "stacktrace">,
    failedReason: string,
    removeOnFail: Removal,
    token: string,
    fetchNext: boolean,
  ): Promise<{ result: Next | undefined; finishedOn: number }> {
    const finishedOn = Date.now();
    const message: Message = {
      kind: "failed",
      reason: job.attemptsMade + 1 >= (job.opts.attempts ?? 0) ? "attempts" : "rejected",
      error: cut(`${failedReason ?? ""}`, REPORT_BYTES_MAX),
      traceback: tracebackOf(job.stacktrace ?? []).slice(-TRACEBACK_CHARACTERS_MAX),
    };
    const option = removeOnFail ?? this.opts.removeOnFail;
    const isRemoved = await this.askForRemoval(`${job.id}`, message, option);
    const next = await this.answer(`${job.id}`, token, "moveToFinished", message, {
      fetchNext,
      isRemoved,
    });
    return { result: fetchNext ? next : undefined, finishedOn };
  }

  private again(delayMs: number, counts: boolean, failure?: Failure): Message {
    const error = cut(`${failure?.failedReason ?? ""}`, REPORT_BYTES_MAX);
    return { kind: "retried", delayMs, counts, error };
  }

  async moveToDelayed(
    jobId: string,
    _timestamp: number,
    delay: number,
    token?: string,
    { fieldsToUpdate: failure, skipAttempt, fetchNext }: MoveToDelayedOpts = {},
  ): Promise<Next> {
    const message = this.again(delayOf(delay), !skipAttempt, failure);
    return this.answer(jobId, token, "moveToDelayed", message, { fetchNext, failure });
  }

  async retryJob(
    jobId: string,
    _lifo: boolean,
    token?: string,
    opts?: RetryJobOpts,
  ): Promise<void> {
    const failure = opts?.fieldsToUpdate;
    await this.answer(jobId, token, "retryJob", this.again(0, true, failure), { failure });
  }

  /** The worker need not wait: the leader hands out nothing while the queue is rate limited. */
  async moveJobFromActiveToWait(jobId: string, token?: string): Promise<number> {
    await this.answer(jobId, token, "moveJobFromActiveToWait", this.again(0, false));
    return 0;
  }

  /** False if the job has no pending child, or not the one that is named. It then stays active. */
  async moveToWaitingChildren(
    jobId: string,
    token: string,
    opts: MoveToWaitingChildrenOpts = {},
  ): Promise<boolean> {
    const child = opts.child && (await this.addressOf(`${opts.child.queue}:${opts.child.id}`));
    const message: Message = {
      kind: "retried",
      delayMs: 0,
      counts: false,
      error: "",
      awaits: true,
      child,
    };
    try {
      await this.answer(jobId, token, "moveToWaitingChildren", message);
      return true;
    } catch (error) {
      if ((error as { refusal?: string }).refusal === "ended") return false;
      throw error;
    }
  }

  /** `QUEUE/PARTITION/ID`, by which a parent knows the job with this key. */
  private async addressOf(key: string): Promise<Buffer> {
    const { queue, job } = await this.locate(key);
    const { id } = this.parseNodeKey(key);
    return Buffer.from(`${queue.topic.name}/${job?.partition ?? queue.partitionOf(id)}/${id}`);
  }

  // --- reports

  /** Returns the job if this process runs it. Then the report shares a frame with others. */
  private async tell(jobId: string, command: string, value: Buffer, isLog: boolean) {
    const job = this.queue.active.get(jobId);
    if (job && (await job.run.session.tell(job.run, { kind: "progress", value, isLog })))
      return job;
    const found = await this.find(jobId);
    const change = { action: "report", report: { offset: found?.offset, value, isLog } };
    if (!found || !(await this.topic.call(found.partition, "Queue.Change", change)).count) {
      throw missingJob(jobId, command);
    }
    return undefined;
  }

  async updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    const value = Buffer.from(JSON.stringify(progress) ?? "null");
    if (value.length > REPORT_BYTES_MAX) {
      const what = `the progress of job ${jobId} has ${value.length} bytes, over 1 KiB`;
      throw new LogdError(Code.RecordTooLarge, what, "report less");
    }
    const job = await this.tell(jobId, "updateProgress", value, false);
    if (job) job.progress = progress;
  }

  async addLog(jobId: string, logRow: string, keepLogs?: number): Promise<number> {
    const line = Buffer.from(cut(`${logRow}`, REPORT_BYTES_MAX));
    const job = await this.tell(jobId, "addLog", line, true);
    if (!job) return (await this.getJobLogs(jobId, 0, 0, true)).count;
    return Math.min(++job.logs, keepLogs || Infinity);
  }
}
