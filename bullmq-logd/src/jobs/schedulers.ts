// BullMQ's rules for job schedulers. Each change reads the scheduler, decides, and stores the result
// on the condition that no other process has changed it meanwhile.

import type { JobSchedulerJobOptions, RepeatableOptions, RepeatStrategy } from "bullmq";
import { Code, LogdError, schedulerCollision, schedulerSlotsBusy } from "../errors";
import { backoffMs, now, sleep } from "../timing";
import { jobIdAt, type Scheduler, schedulerOf, store } from "./chains";
import { type Found, foundOf } from "./format";
import { find } from "./listing";
import { findSchedule, hashOf } from "./schedules";
import type { SharedQueue } from "./shared-queue";

/** An interval passes over so many times whose ids are taken, as in BullMQ. */
const TAKEN_SLOTS_MAX = 32;
/** The clocks of a node and a client are taken to differ by less. */
const CLOCKS_APART_MS = 60_000;
const AGAIN = Symbol("again");

/** What `upsertJobScheduler` asks for. `nextMs` is the time that BullMQ has found for a pattern. */
export type Upsert = Omit<Scheduler, "iterations"> & { jobOpts: JobSchedulerJobOptions };

const changesUnderWay = new WeakMap<SharedQueue, Map<string, Promise<unknown>>>();

/** Repeats `attempt` until it is not outdated. Those of one process for one key keep their order. */
function change<T>(
  queue: SharedQueue,
  key: string,
  attempt: (schedule: Found | undefined, losses: number) => Promise<T | typeof AGAIN>,
): Promise<T> {
  const run = async () => {
    const deadlineMs = now() + queue.topic.cluster.settings.timeoutMs;
    for (let losses = 0; now() < deadlineMs; losses++) {
      const result = await attempt(await findSchedule(queue, key), losses);
      if (result !== AGAIN) return result;
      await sleep(backoffMs(losses) * Math.random());
    }
    const what = `other processes keep changing the job scheduler ${key}`;
    throw new LogdError(Code.Timeout, what, "try again");
  };
  const latest = changesUnderWay.get(queue) ?? new Map<string, Promise<unknown>>();
  const result = (latest.get(key) ?? Promise.resolve()).then(run, run);
  const forget = () => latest.get(key) === result && latest.delete(key);
  changesUnderWay.set(queue, latest.set(key, result));
  result.then(forget, forget);
  return result;
}

/** The first time after `nowMs` that lies `offset` behind a multiple of the interval. */
function slotAfter(nowMs: number, every: number, offset: number): number {
  const slot = nowMs - (nowMs % every) + offset;
  return slot > nowMs ? slot : slot + every;
}

/** The time of an interval's first job, or of the one after `lastMs`. Missed times are skipped. */
function intervalTime(timing: RepeatableOptions, nowMs: number, lastMs?: number): number {
  const { every = 0, startDate } = timing;
  const offset = timing.offset ?? 0;
  if (lastMs !== undefined) {
    return Math.floor(lastMs + every < nowMs ? slotAfter(nowMs, every, offset) : lastMs + every);
  }
  if (startDate !== undefined) return Math.max(startDate, nowMs);
  return offset > 0 ? Math.floor(slotAfter(nowMs, every, offset)) : nowMs;
}

/** The next tick of a schedule that the node ticks, if the upsert has to go on with it. */
function inheritedTick(ticking: Found, { timing, nextMs }: Upsert, nowMs: number) {
  const before = hashOf(ticking);
  if (!ticking.dueMs || timing.offset || (timing.startDate ?? 0) > nowMs) return undefined;
  if (timing.every) return Number(before.every) === timing.every ? ticking.dueMs : undefined;
  if (before.pattern !== timing.pattern || before.tz !== timing.tz) return undefined;
  // Around a tick, only the node knows whether it has added that job.
  return Math.min(ticking.dueMs, nextMs) < nowMs + CLOCKS_APART_MS ? ticking.dueMs : undefined;
}

/** The first time of the interval from `ms` on whose id is free, or is that of `withdrawn`. */
async function freeSlot(queue: SharedQueue, asked: Upsert, ms: number, withdrawn?: Found) {
  for (let passed = 0; passed <= TAKEN_SLOTS_MAX; passed++) {
    const slot = Math.floor(ms + passed * (asked.timing.every ?? 0));
    const id = jobIdAt(asked.key, slot);
    if (id === withdrawn?.id || !(await find(queue.topic, id))) return slot;
  }
  throw schedulerSlotsBusy();
}

/** The time for a pattern. BullMQ lets a new job replace an earlier run of that time. */
async function patternTime(queue: SharedQueue, asked: Upsert, ms: number, withdrawn?: Found) {
  const id = jobIdAt(asked.key, ms);
  const holder = id === withdrawn?.id ? undefined : await find(queue.topic, id);
  if (!holder) return ms;
  if (!withdrawn) throw schedulerCollision();
  const isFree = holder.state !== "leased" && (await queue.discard(holder));
  return isFree ? ms : Number(withdrawn.record.headers.get("logd-tick"));
}

/** The chain's job, if it has not started. */
async function unstartedJob(queue: SharedQueue, { partition, offset, dueMs }: Found) {
  if (!dueMs) return undefined;
  const [job] = (await queue.topic.call(partition, "Queue.Jobs", { offset: offset + 1 })).jobs;
  const isUnstarted = job?.state === "waiting" || job?.state === "delayed";
  return isUnstarted ? foundOf(job, partition) : undefined;
}

function isSame(stored: Scheduler, asked: Upsert): boolean {
  const text = ({ timing, data, opts }: Omit<Upsert, "jobOpts">) =>
    JSON.stringify([timing.name, data, opts]);
  return text(stored) === text(asked);
}

/** What an upsert has found. */
interface Before {
  replaces?: Found;
  scheduler?: Scheduler;
  /** The scheduler's job that has not started. */
  withdrawn?: Found;
  /** See `inheritedTick`. */
  inheritedMs?: number;
}

/** The time of the upsert's job, and the offset of the times after it. */
async function timesOf(queue: SharedQueue, asked: Upsert, before: Before, nowMs: number) {
  const { timing } = asked;
  const { scheduler, withdrawn, inheritedMs } = before;
  const kept = timing.offset ?? scheduler?.timing.offset;
  if (!timing.every) {
    const nextMs = await patternTime(queue, asked, inheritedMs ?? asked.nextMs, withdrawn);
    return { nextMs, offset: withdrawn ? kept : 0 };
  }
  const lastMs = scheduler?.timing.every === timing.every ? scheduler.nextMs : undefined;
  const computed = inheritedMs ?? intervalTime(timing, nowMs, lastMs);
  if (withdrawn) {
    return { nextMs: await freeSlot(queue, asked, lastMs ?? computed, withdrawn), offset: kept };
  }
  const offset = Math.floor(timing.offset ?? computed % timing.every);
  return { nextMs: await freeSlot(queue, asked, computed), offset };
}

async function beforeOf(queue: SharedQueue, asked: Upsert, replaces?: Found): Promise<Before> {
  if (!replaces) return {};
  const scheduler = schedulerOf(replaces);
  if (scheduler) return { replaces, scheduler, withdrawn: await unstartedJob(queue, replaces) };
  return { replaces, inheritedMs: inheritedTick(replaces, asked, Date.now()) };
}

/** Replaces the scheduler and its pending job. Returns the id and the delay of the new job. */
export function upsert(queue: SharedQueue, asked: Upsert): Promise<[string, number]> {
  const { key, timing } = asked;
  return change(queue, key, async (replaces, losses) => {
    const before = await beforeOf(queue, asked, replaces);
    const nowMs = Date.now();
    const answer = (ms: number): [string, number] => [jobIdAt(key, ms), Math.max(ms - nowMs, 0)];
    // Processes that start together ask for the same, and one has done it for all.
    if (losses && before.scheduler && isSame(before.scheduler, asked)) {
      return answer(before.scheduler.nextMs);
    }
    const { nextMs, offset } = await timesOf(queue, asked, before, nowMs);
    const iterations = before.scheduler?.iterations ?? (replaces?.ticks ?? 0) + 1;
    const scheduler = { ...asked, timing: { ...timing, offset }, iterations, nextMs };
    const jobOpts = timing.every ? asked.jobOpts : { ...asked.jobOpts, prevMillis: nextMs };
    const link = { scheduler, jobOpts, replaces, withdraws: !!before.withdrawn };
    return (await store(queue, link, nowMs)) === "added" ? answer(nextMs) : AGAIN;
  });
}

/** Adds the job after `jobId`, if that is the scheduler's latest, and returns its id. */
export function advance(
  queue: SharedQueue,
  key: string,
  jobId: string | undefined,
  patternMs: number,
  jobOpts: JobSchedulerJobOptions,
): Promise<string | null> {
  return change(queue, key, async (replaces) => {
    const before = schedulerOf(replaces);
    if (!before || jobIdAt(key, before.nextMs) !== jobId) return null;
    const nowMs = Date.now();
    const { timing } = before;
    const scheduler = {
      ...before,
      opts: { ...before.opts, repeat: jobOpts.repeat },
      iterations: before.iterations + 1,
      nextMs: timing.every ? intervalTime(timing, nowMs, before.nextMs) : Math.floor(patternMs),
    };
    const outcome = await store(queue, { scheduler, jobOpts, replaces }, nowMs);
    if (outcome === "outdated") return AGAIN;
    return outcome === "added" ? jobIdAt(key, scheduler.nextMs) : null;
  });
}

/**
 * Adds the next job of a chain whose latest has ended without one, or records that it is complete.
 *
 * That happens if an operator removes the job, or if a worker that knows no chains runs it.
 */
export async function resume(queue: SharedQueue, stranded: Found, strategy: RepeatStrategy) {
  const before = schedulerOf(stranded);
  if (!before) return;
  const { key, timing, opts } = before;
  const nowMs = Date.now();
  const count = ((opts.repeat as { count?: number } | undefined)?.count ?? 0) + 1;
  const repeat = { ...opts.repeat, count };
  const isOver = count > (timing.limit ?? Infinity) || nowMs > (timing.endDate ?? Infinity);
  const sinceMs = Math.max(nowMs, before.nextMs);
  const found =
    !isOver && !timing.every ? await strategy(sinceMs, opts.repeat ?? {}, timing.name) : undefined;
  if (isOver || !(timing.every || found)) {
    await store(queue, { scheduler: before, replaces: stranded }, nowMs);
    return;
  }
  const prevMillis = found && Math.max(found, sinceMs);
  const jobOpts = { ...opts, timestamp: nowMs, prevMillis, repeatJobKey: key, repeat };
  await advance(queue, key, jobIdAt(key, before.nextMs), prevMillis ?? 0, jobOpts);
}

/** Returns whether there was one. The node removes its job if that is delayed. */
export function remove(queue: SharedQueue, key: string): Promise<boolean> {
  return change(queue, key, async (schedule) => {
    const request = { action: "unschedule", name: Buffer.from(key) };
    if (schedule) await queue.topic.call(schedule.partition, "Queue.Change", request);
    return !!schedule;
  });
}

/** Whether this is the latest job of a scheduler, which cannot be removed alone. */
export async function isLatestOfScheduler(queue: SharedQueue, job: Found): Promise<boolean> {
  const key = job.record.headers.get("logd-schedule");
  const scheduler = key ? schedulerOf(await findSchedule(queue, key)) : undefined;
  return !!scheduler && jobIdAt(scheduler.key, scheduler.nextMs) === job.id;
}
