import type { DependenciesOpts, IQueueBackend, JobJson, JobState, JobType } from "bullmq";
import { missingJob } from "../errors";
import { type Dependency, dependenciesOf } from "../jobs/dependencies";
import { EventReader } from "../jobs/events";
import { describedJson, type Found, failureOf } from "../jobs/format";
import * as listing from "../jobs/listing";
import { metricsOf } from "../jobs/metrics";
import { QueueName } from "../jobs/names";
import { allSchedules, findSchedule, hashOf, nextOf } from "../jobs/schedules";
import { limitsOf } from "../jobs/settings";
import { setImmediate } from "../timing";
import { BaseBackend } from "./base";

/** A longer list comes without the histories of its jobs, each of which takes a search. */
const HISTORIES_MAX = 50;
const GROUPS = ["processed", "unprocessed", "ignored", "failed"] as const;
const CURSORS = {
  processed: "nextProcessedCursor",
  unprocessed: "nextUnprocessedCursor",
  ignored: "nextIgnoredCursor",
  failed: "nextFailedCursor",
} as const;

type Result<M extends "getDependencies" | "paginate" | "readEvents"> = Awaited<
  ReturnType<IQueueBackend[M]>
>;

/** The calls that look at jobs, schedules and events. */
export class ReadingBackend extends BaseBackend {
  protected events?: EventReader;
  /** BullMQ asks for a list of ids and at once for each entry, which the list has brought along. */
  private readonly listed = new Map<string, Found>();

  protected find(jobId: string): Promise<Found | undefined> {
    return listing.find(this.topic, jobId);
  }

  private offer(kind: "job" | "schedule", entries: Found[]): void {
    for (const entry of entries) this.listed.set(`${kind} ${entry.id}`, entry);
    setImmediate(() => this.listed.clear());
  }

  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const listed = this.listed.get(`job ${jobId}`);
    if (listed && this.listed.size > HISTORIES_MAX) return describedJson(listed);
    const job = listed ?? (await this.find(jobId));
    if (!job) return undefined;
    const isNew = !job.failures && (job.state === "waiting" || job.state === "held");
    return describedJson(isNew ? job : await listing.withHistory(this.topic, job));
  }

  async getState(jobId: string): Promise<JobState | "unknown"> {
    return listing.stateOf(await this.find(jobId));
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    return (await this.getState(jobId)) === listing.stateNamed(state);
  }

  async isFinished(jobId: string, returnValue?: boolean): Promise<number | [number, string]> {
    const job = (await this.queue.look(`${jobId}`)) ?? (await this.find(jobId));
    let answer: [number, string] = [0, ""];
    if (!job || job.state === "gone") {
      // The end of a job that is removed with it may be on its way. It belongs to this caller, and
      // not to the next one who uses the id. A reader reports its errors itself.
      await Promise.allSettled([...this.queue.readers].map((it) => it.catchUpWith(`${jobId}`)));
      answer = [-1, missingJob(this.toKey(jobId), "isFinished").message];
    }
    if (job?.state === "done") answer = [1, job.result.toString() || "null"];
    if (job?.state === "failed") answer = [2, failureOf(job.reason, job.error)];
    return returnValue ? answer : answer[0];
  }

  async getJobLogs(jobId: string, start: number, end: number, asc: boolean) {
    const job = await this.find(jobId);
    const { history = [] } = job ? await listing.withHistory(this.topic, job, false) : {};
    const lines = history.filter(({ kind }) => kind === "log").map(({ detail }) => detail);
    const kept = lines.slice(-((job && describedJson(job).opts.keepLogs) || 0));
    if (!asc) kept.reverse();
    return { logs: kept.slice(...listing.boundsOf(start, end, kept.length)), count: kept.length };
  }

  async getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    const all = await listing.describe(this.topic);
    const counts = types.map(async (type) => {
      const state = listing.stateNamed(type);
      if (state === "delayed" && delayedTimestamp !== undefined) {
        return this.countDueBefore(delayedTimestamp);
      }
      if (type === "repeat") return listing.sum(all.map((each) => each.schedules));
      return state ? listing.sum(all.map((each) => listing.countOf(state, each))) : 0;
    });
    return Promise.all(counts);
  }

  private async countDueBefore(timestamp: number): Promise<number> {
    let count = 0;
    await this.topic.everywhere(async (partition) => {
      for await (const page of listing.pages(this.topic, partition, "delayed")) {
        const due = page.filter((job) => job.dueMs < timestamp).length;
        count += due;
        if (due < page.length) break;
      }
    });
    return count;
  }

  async getCountsPerPriority(priorities: number[]): Promise<number[]> {
    const all = await listing.describe(this.topic, priorities);
    return priorities.map((_, at) => listing.sum(all.map((of) => of.waitingByPriority[at] ?? 0)));
  }

  async getRanges(types: JobType[], start = 0, end = -1, asc = false): Promise<[string][]> {
    const all = await listing.describe(this.topic);
    const ranges = types.map(async (type) => {
      const state = listing.stateNamed(type);
      const jobs = state ? await listing.range(this.topic, all, state, { start, end, asc }) : [];
      // BullMQ turns these two around, because they are lists in Redis.
      return asc && (state === "waiting" || state === "active") ? jobs.reverse() : jobs;
    });
    const found = await Promise.all(ranges);
    this.offer("job", found.flat());
    return found.map((jobs) => jobs.map((job) => job.id) as [string]);
  }

  async isMaxed(): Promise<boolean> {
    const [limits, all] = await Promise.all([limitsOf(this.topic), listing.describe(this.topic)]);
    return all.every(({ leased }) => leased >= Number(limits.concurrency));
  }

  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    const all = await listing.describe(this.topic);
    const leftMs = Math.max(...all.map((each) => each.throttledMs || each.limitedMs));
    return leftMs || (maxJobs || (await limitsOf(this.topic)).max ? 0 : -2);
  }

  async getMetrics(
    type: "completed" | "failed",
    start = 0,
    end = -1,
  ): Promise<[string[], string[], number]> {
    const { topic } = this;
    const minutes = type === "failed" ? "failed" : "done";
    const all = await topic.everywhere((at) => topic.call(at, "Queue.Describe", { minutes }));
    const { meta, points } = metricsOf(all, type);
    const asked = points.slice(...listing.boundsOf(start, end, points.length));
    return [meta.map(String), asked.map(String), points.length];
  }

  /** The workers and the readers of events, in the format of Redis's `CLIENT LIST`. */
  async getClientList(): Promise<string[]> {
    const { topic } = this;
    const all = await topic.everywhere((at) => topic.call(at, "Queue.Describe", { workers: true }));
    const sessions = all.map(({ workers }) => workers);
    // A worker has a session at each partition.
    const fullest = sessions.reduce((most, each) => (each.length > most.length ? each : most));
    const lines = fullest
      .filter(({ attached }) => attached)
      .map(({ worker }) => {
        const [address, name] = worker.split(/\s/);
        return `addr=${address} name=${this.clientName(name ? `:w:${name}` : "")}`;
      });
    const readers = all[0]?.eventReaders ?? [];
    lines.push(...readers.map((address) => `addr=${address} name=${this.clientName(":qe")}`));
    return [lines.join("\n")];
  }

  // --- flows

  protected async dependencies(jobId: string): Promise<Dependency[]> {
    return dependenciesOf(this.topic, await this.find(jobId));
  }

  async getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    const all = await this.dependencies(jobId);
    return types.map((type) => all.filter(({ group }) => group === type).length);
  }

  async getDependencies(jobId: string, opts: DependenciesOpts): Promise<Result<"getDependencies">> {
    const all = await this.dependencies(jobId);
    const asked = GROUPS.filter((group) => opts[group]);
    const result: Result<"getDependencies"> = {};
    for (const group of asked.length ? asked : GROUPS) {
      let members = all.filter((each) => each.group === group);
      if (asked.length) {
        const { cursor = 0, count = 20 } = opts[group] ?? {};
        result[CURSORS[group]] = cursor + count < members.length ? cursor + count : 0;
        members = members.slice(cursor, cursor + count);
      }
      if (group === "processed") result.processed = valuesOf(members, JSON.parse);
      else if (group === "ignored") result.ignored = valuesOf(members, String);
      else result[group] = members.map(({ key }) => key);
    }
    return result;
  }

  async getProcessedChildrenValues(jobId: string): Promise<Record<string, string>> {
    const all = await this.dependencies(jobId);
    return valuesOf(
      all.filter(({ group }) => group === "processed"),
      String,
    );
  }

  async getIgnoredChildrenFailures(jobId: string): Promise<Record<string, string>> {
    const all = await this.dependencies(jobId);
    return valuesOf(
      all.filter(({ group }) => group === "ignored"),
      String,
    );
  }

  /** `key` is that of a parent, followed by `:processed` or `:dependencies`. */
  async paginate(
    key: string,
    { start, end, fetchJobs }: { start: number; end: number; fetchJobs?: boolean },
  ): Promise<Result<"paginate">> {
    const group = key.endsWith(":processed") ? "processed" : "unprocessed";
    const parentId = key.slice(this.toKey("").length, key.lastIndexOf(":"));
    const all = (await this.dependencies(parentId)).filter((each) => each.group === group);
    const page = all.slice(...listing.boundsOf(start, end, all.length));
    const items = page.map(({ key: id, value }) =>
      group === "processed" ? { id, v: JSON.parse(value) } : { id },
    );
    const children = await Promise.all(fetchJobs ? page.map(({ key }) => this.locate(key)) : []);
    const jobs = children.flatMap(({ job }) => (job ? [describedJson(job)] : []));
    return { cursor: "0", items, total: all.length, jobs };
  }

  /** The job with this key, in any queue. */
  protected async locate(key: string) {
    const { queue: name, id } = QueueName.parse(key, this.name.prefix);
    const queue = this.connection.queue(name.topic);
    return { queue, job: await listing.find(queue.topic, id) };
  }

  // --- schedules

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const schedule = await findSchedule(this.queue, id);
    if (!schedule) return [null, null];
    return [Object.entries(hashOf(schedule)).flat(), `${nextOf(schedule) || ""}` || null];
  }

  async getJobSchedulerData(key: string): Promise<Record<string, string>> {
    const schedule = this.listed.get(`schedule ${key}`) ?? (await findSchedule(this.queue, key));
    return schedule ? hashOf(schedule) : {};
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return !!(await findSchedule(this.queue, id));
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const all = (await allSchedules(this.topic)).map((each) => ({ ...each, dueMs: nextOf(each) }));
    all.sort(
      (a, b) =>
        (asc ? 1 : -1) *
        (a.dueMs - b.dueMs || Buffer.compare(Buffer.from(a.id), Buffer.from(b.id))),
    );
    const page = all.slice(...listing.boundsOf(start, end, all.length));
    this.offer("schedule", page);
    return page.flatMap(({ id, dueMs }) => [id, `${dueMs}`]);
  }

  async getJobSchedulersCount(): Promise<number> {
    return listing.sum(await this.getCounts(["repeat"]));
  }

  // --- events

  /** Fixes the place from which a QueueEvents reads, so that it misses nothing after that. */
  protected async startEvents(): Promise<void> {
    this.events ??= new EventReader(this.topic);
    await this.events.start(this.opts.lastEventId || "$");
    if (!this.closing) this.queue.readers.add(this.events);
  }

  /** The reader keeps its own place, which is at or behind `_id`. */
  async readEvents(_id: string, blockTimeout: number): Promise<Result<"readEvents">> {
    const none = null as unknown as Result<"readEvents">;
    try {
      await this.waitUntilReady();
      const entries = await this.events?.read(blockTimeout || Infinity);
      return entries?.length ? [["events", entries]] : none;
    } catch (error) {
      if (this.closing) return none;
      throw error;
    }
  }
}

function valuesOf<T>(members: Dependency[], convert: (text: string) => T): Record<string, T> {
  return Object.fromEntries(members.map(({ key, value }) => [key, convert(value)]));
}
