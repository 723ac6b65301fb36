// A job scheduler as the records of a chain, which queue.proto specifies.

import type { JobSchedulerJobOptions, JobsOptions, RepeatableOptions } from "bullmq";
import type { WireRecord } from "../cluster/records";
import { type Found, jsonOf, OPTIONS, parsed, recordOf } from "./format";
import type { SharedQueue } from "./shared-queue";

const TIMING = "bullmq-scheduler";
const JOB_ID = "bullmq-job";

/** What BullMQ keeps of a job scheduler. */
export interface Scheduler {
  key: string;
  timing: RepeatableOptions;
  data: string;
  /** The template's options, and the `repeat` of the latest job. */
  opts: JobSchedulerJobOptions;
  iterations: number;
  /** The time and the id of the latest job. */
  nextMs: number;
  jobId: string;
}

/** A scheduler to store, and the condition under which it counts. */
export interface Link {
  scheduler: Scheduler;
  /** The options of its job. Without them the chain ends. */
  jobOpts?: JobsOptions;
  /** The schedule of that name, as it was read. */
  replaces?: Found;
  /** Whether the job of that schedule is to be removed. */
  withdraws?: boolean;
}

/** `outdated`: another client came first. `duplicate`: the job's id is taken. */
export type Outcome = "added" | "outdated" | "duplicate";

/** Undefined for a schedule that the node ticks. */
export function schedulerOf(schedule: Found | undefined): Scheduler | undefined {
  const headers = schedule?.record.headers;
  if (!schedule || headers?.get("logd-kind") !== "chain") return undefined;
  const { name, data, opts } = jsonOf(schedule.id, schedule);
  return {
    key: schedule.id,
    timing: { ...(parsed(headers.get(TIMING)) as object), name },
    data,
    opts,
    iterations: schedule.ticks,
    nextMs: Number(headers.get("logd-tick")),
    jobId: `${headers.get(JOB_ID)}`,
  };
}

/** BullMQ stores these options of a scheduler's job, and does not act on them. */
function storedRecord(scheduler: Scheduler, opts: JobsOptions, id: string, nowMs: number) {
  const { data, timing } = scheduler;
  const acted = { ...opts, deduplication: undefined, parent: undefined };
  const record = recordOf({ name: timing.name, data, opts: acted, timestamp: nowMs }, id);
  record.headers.set("logd-tick", `${scheduler.nextMs}`);
  return record;
}

function linkRecord({ scheduler, replaces, withdraws }: Link, nowMs: number): WireRecord {
  const { key, timing, opts } = scheduler;
  const record = storedRecord(scheduler, { ...opts, delay: undefined }, key, nowMs);
  const headers = {
    "logd-kind": "chain",
    "logd-ticks": scheduler.iterations,
    "logd-replaces": replaces?.offset,
    "logd-replaces-tick": replaces?.dueMs,
    "logd-withdraws": withdraws,
    [OPTIONS]: JSON.stringify(opts),
    [JOB_ID]: scheduler.jobId,
    [TIMING]: JSON.stringify({ ...timing, name: undefined }),
    // The others are for logd's own listings.
    "logd-cron": timing.pattern,
    "logd-tz": timing.pattern && (timing.tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone),
    "logd-every": timing.every,
    "logd-phase": (timing.every && scheduler.nextMs % timing.every) || undefined,
    "logd-start": timing.startDate,
    "logd-end": timing.endDate,
    "logd-limit": timing.limit,
  };
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined && value !== null) record.headers.set(name, `${value}`);
  }
  return record;
}

/** Stores the scheduler with its job, if its schedule is still the one that was read. */
export async function store(queue: SharedQueue, link: Link, nowMs: number): Promise<Outcome> {
  const { scheduler, jobOpts } = link;
  const { key, nextMs, jobId } = scheduler;
  const records = [linkRecord(link, nowMs)];
  if (jobOpts) {
    const opts = { ...jobOpts, jobId, delay: Math.max(nextMs - nowMs, 0) };
    const job = storedRecord(scheduler, opts, jobId, nowMs);
    job.headers.set("logd-schedule", key);
    records.push(job);
  }
  await queue.topic.ready();
  // It stays where it is when the queue gets more partitions.
  const partition = link.replaces?.partition ?? queue.partitionOf(key);
  const [offset = 0] = await queue.append(partition, [queue.unitOf(records, true)]);
  if (!jobOpts) return "added";
  // The job tells, because the schedule may have moved on. One that is gone comes with its history.
  const [job] = (await queue.topic.call(partition, "Queue.Jobs", { offset: offset + 1 })).jobs;
  const first = job?.state === "gone" ? job.history[0]?.kind : job && "added";
  return first === "added" ? "added" : first === "deduplicated" ? "duplicate" : "outdated";
}
