import type * as BullMQ from "bullmq";
import type { JobsOptions, RepeatableOptions, RepeatStrategy } from "bullmq";
import { applicationRequire } from "../application";
import { Code, LogdError } from "../errors";
import { type Found, foundOf, OPTIONS } from "../jobs/format";
import * as schedulers from "../jobs/schedulers";
import type { Active } from "../jobs/shared-queue";
import { now } from "../timing";
import { LOCK_MS, WorkingBackend } from "./working";

/** The calls that change job schedulers, and a worker's care that none of them stops. */
export class SchedulingBackend extends WorkingBackend {
  /** When BullMQ was last known to hold a scheduler's job; Infinity once it has added the next. */
  private readonly heldAtMs = new WeakMap<Active, number>();
  private isResuming = false;

  async addJobScheduler(
    key: string,
    nextMillis: number,
    data: string,
    templateOpts: JobsOptions,
    given: RepeatableOptions,
    jobOpts: BullMQ.JobSchedulerJobOptions,
  ): Promise<[string, number]> {
    const every = given.every ? Number(given.every) : undefined;
    const offset = given.offset ? Number(given.offset) : undefined;
    const times = { every, offset, startDate: given.startDate, endDate: given.endDate };
    for (const [name, ms] of Object.entries(times)) {
      if (ms === undefined || (Number.isFinite(ms) && (name !== "every" || ms >= 1))) continue;
      const what = `the option ${name} of job scheduler ${key} is ${ms}`;
      throw new LogdError(Code.InvalidRequest, what, "give a date, or at least 1 ms");
    }
    const timing = { ...given, every, offset };
    const opts = { ...templateOpts, repeat: jobOpts.repeat };
    const asked = { key, timing, data, opts, jobOpts, nextMs: Math.floor(nextMillis) };
    return this.write(() => schedulers.upsert(this.queue, asked));
  }

  /** Reports a failure and does not throw it, so that the job runs. `resume` then goes on. */
  async updateJobSchedulerNextMillis(
    key: string,
    nextMillis: number,
    _data: string,
    jobOpts: JobsOptions,
    producerId?: string,
  ): Promise<string | null> {
    const job = this.queue.active.get(`${producerId}`);
    if (job) this.heldAtMs.set(job, Infinity);
    const advance = () => schedulers.advance(this.queue, key, producerId, nextMillis, jobOpts);
    return this.write(advance).catch((error) => this.reportFor(key, error));
  }

  /** 0 if it is removed, and 1 if there is none. */
  async removeJobScheduler(key: string): Promise<number> {
    return Number(!(await this.write(() => schedulers.remove(this.queue, key))));
  }

  override async extendLock(jobId: string, token: string, duration?: number): Promise<number> {
    const job = this.queue.active.get(jobId);
    if (job && this.heldAtMs.has(job)) {
      this.heldAtMs.set(job, Math.max(this.heldAtMs.get(job) ?? 0, now()));
    }
    return super.extendLock(jobId, token, duration);
  }

  override async moveStalledJobsToWait(): Promise<string[]> {
    // A worker that closes waits for this call, so the search for stranded chains runs beside it.
    void this.resumeStranded();
    return [...(await super.moveStalledJobsToWait()), ...this.returnDropped()];
  }

  /** BullMQ drops a job if it cannot compute the next time, and expects its lock to expire. */
  private returnDropped(): string[] {
    const dropped: string[] = [];
    for (const [id, job] of this.queue.active) {
      const { headers } = job.run.record;
      if (job.leases !== this.leases || !headers.has("logd-schedule") || !headers.has(OPTIONS))
        continue;
      if (!this.heldAtMs.has(job)) this.heldAtMs.set(job, now());
      const silentMs = now() - (this.heldAtMs.get(job) ?? 0);
      if (silentMs < (this.opts.lockDuration ?? LOCK_MS)) continue;
      dropped.push(id);
      this.moveJobFromActiveToWait(id).catch((error) => this.report(error));
    }
    return dropped;
  }

  private async resumeStranded(): Promise<void> {
    if (this.isResuming) return;
    this.isResuming = true;
    // The sessions report a cluster that cannot be reached.
    for (const chain of await this.stranded().catch(() => [])) {
      if (this.closing) break;
      await schedulers
        .resume(this.queue, chain, this.strategy)
        .catch((error) => this.reportFor(chain.id, error));
    }
    this.isResuming = false;
  }

  private async stranded(): Promise<Found[]> {
    const { topic } = this;
    const found = await topic.everywhere(async (partition) => {
      const { jobs } = await topic.call(partition, "Queue.Jobs", {
        state: "stranded",
        limit: 1000,
      });
      return jobs.map((job) => foundOf(job, partition));
    });
    return found.flat();
  }

  private readonly strategy: RepeatStrategy = (...terms) => {
    const usual = () => (applicationRequire()("bullmq") as typeof BullMQ).defaultRepeatStrategy;
    const strategy: RepeatStrategy = this.opts.settings?.repeatStrategy ?? usual();
    return strategy(...terms);
  };

  private reportFor(key: string, cause: Error): null {
    const what = `job scheduler ${key} did not get its next job: ${cause.message}`;
    const code = cause instanceof LogdError ? cause.code : Code.InvalidRequest;
    this.report(
      Object.assign(new LogdError(code, what, "each stalledInterval tries again"), { cause }),
    );
    return null;
  }
}
