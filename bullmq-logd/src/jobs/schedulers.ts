// BullMQ's rules for job schedulers. Each change reads the scheduler, decides, and stores the result
// on the condition that no other process has changed it meanwhile.

import type { JobSchedulerJobOptions, RepeatableOptions, RepeatStrategy } from "bullmq";
import { Code, LogdError, schedulerCollision, schedulerSlotsBusy } from "../errors";
import { backoffMs, now, sleep } from "../timing";
import { type Scheduler, schedulerOf, store } from "./chains";
import { type Found, foundOf } from "./format";
import { find, stateOf } from "./listing";
import { findSchedule, hashOf } from "./schedules";
import type { SharedQueue } from "./shared-queue";

/** An interval passes over so many times whose ids are taken, as in BullMQ. */
const TAKEN_SLOTS_MAX = 32;
/** The clocks of a node and a client are taken to differ by less. */
const CLOCKS_APART_MS = 60_000;
const AGAIN = Symbol("again");

/** What `upsertJobScheduler` asks for. `nextMs` is the time that BullMQ has found for a pattern. */
export type Upsert = Omit<Scheduler, "iterations" | "jobId"> & { jobOpts: JobSchedulerJobOptions };

type Slot = Pick<Scheduler, "nextMs" | "jobId">;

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

function slotAt(key: string, ms: number): Slot {
  return { nextMs: Math.floor(ms), jobId: `repeat:${key}:${Math.floor(ms)}` };
}

/** The job that has this id, and stays. */
async function holderOf(queue: SharedQueue, id: string, withdrawn?: Found) {
  return id === withdrawn?.id ? undefined : find(queue.topic, id);
}

/** The first time of the interval from `ms` on whose id is free. */
async function intervalSlot(queue: SharedQueue, asked: Upsert, ms: number, withdrawn?: Found) {
  for (let passed = 0; passed <= TAKEN_SLOTS_MAX; passed++) {
    const slot = slotAt(asked.key, ms + passed * (asked.timing.every ?? 0));
    if (!(await holderOf(queue, slot.jobId, withdrawn))) return slot;
  }
  throw schedulerSlotsBusy();
}

/** BullMQ overwrites a job of that time that has run early. If it runs still, the id gets a number. */
async function patternSlot(queue: SharedQueue, asked: Upsert, ms: number, withdrawn?: Found) {
  const slot = slotAt(asked.key, ms);
  for (let run = 1; ; run++) {
    const jobId = run === 1 ? slot.jobId : `${slot.jobId}.${run}`;
    const holder = await holderOf(queue, jobId, withdrawn);
    if (holder && !withdrawn) throw schedulerCollision();
    if (!holder || (await queue.discard(holder))) return { ...slot, jobId };
  }
}

/** The chain's job, if an upsert replaces it. BullMQ leaves one that waits in a paused queue. */
async function replaceableJob(queue: SharedQueue, { partition, offset, dueMs }: Found) {
  const { topic } = queue;
  const [job] = dueMs
    ? (await topic.call(partition, "Queue.Jobs", { offset: offset + 1 })).jobs
    : [];
  const found = job && foundOf(job, partition);
  const state = stateOf(found);
  if (state === "waiting") {
    return (await topic.call(partition, "Queue.Describe")).paused ? undefined : found;
  }
  return state === "delayed" || state === "prioritized" ? found : undefined;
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
  /** See `replaceableJob`. */
  withdrawn?: Found;
  /** See `inheritedTick`. */
  inheritedMs?: number;
}

/** The time and the id of the upsert's job, and the offset of the times after it. */
async function timesOf(queue: SharedQueue, asked: Upsert, before: Before, nowMs: number) {
  const { timing } = asked;
  const { scheduler, withdrawn, inheritedMs } = before;
  const kept = timing.offset ?? scheduler?.timing.offset;
  if (!timing.every) {
    const slot = await patternSlot(queue, asked, inheritedMs ?? asked.nextMs, withdrawn);
    return { slot, offset: withdrawn ? kept : 0 };
  }
  const lastMs = scheduler?.timing.every === timing.every ? scheduler.nextMs : undefined;
  const computed = inheritedMs ?? intervalTime(timing, nowMs, lastMs);
  if (withdrawn) {
    return { slot: await intervalSlot(queue, asked, lastMs ?? computed, withdrawn), offset: kept };
  }
  const offset = Math.floor(timing.offset ?? computed % timing.every);
  return { slot: await intervalSlot(queue, asked, computed), offset };
}

async function beforeOf(queue: SharedQueue, asked: Upsert, replaces?: Found): Promise<Before> {
  if (!replaces) return {};
  const scheduler = schedulerOf(replaces);
  if (scheduler) return { replaces, scheduler, withdrawn: await replaceableJob(queue, replaces) };
  return { replaces, inheritedMs: inheritedTick(replaces, asked, Date.now()) };
}

/** Replaces the scheduler and its pending job. Returns the id and the delay of the new job. */
export function upsert(queue: SharedQueue, asked: Upsert): Promise<[string, number]> {
  const { key, timing } = asked;
  return change(queue, key, async (replaces, losses) => {
    const before = await beforeOf(queue, asked, replaces);
    const nowMs = Date.now();
    const answer = (of: Slot): [string, number] => [of.jobId, Math.max(of.nextMs - nowMs, 0)];
    // Processes that start together ask for the same, and one has done it for all.
    if (losses && before.scheduler && isSame(before.scheduler, asked)) {
      return answer(before.scheduler);
    }
    const { slot, offset } = await timesOf(queue, asked, before, nowMs);
    const iterations = before.scheduler?.iterations ?? (replaces?.ticks ?? 0) + 1;
    const scheduler = { ...asked, timing: { ...timing, offset }, iterations, ...slot };
    const jobOpts = timing.every ? asked.jobOpts : { ...asked.jobOpts, prevMillis: slot.nextMs };
    const link = { scheduler, jobOpts, replaces, withdraws: !!before.withdrawn };
    return (await store(queue, link, nowMs)) === "added" ? answer(slot) : AGAIN;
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
    if (!before || before.jobId !== jobId) return null;
    const nowMs = Date.now();
    const { timing } = before;
    const scheduler = {
      ...before,
      opts: { ...before.opts, repeat: jobOpts.repeat },
      iterations: before.iterations + 1,
      ...slotAt(key, timing.every ? intervalTime(timing, nowMs, before.nextMs) : patternMs),
    };
    const outcome = await store(queue, { scheduler, jobOpts, replaces }, nowMs);
    if (outcome === "outdated") return AGAIN;
    return outcome === "added" ? scheduler.jobId : null;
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
  await advance(queue, key, before.jobId, prevMillis ?? 0, jobOpts);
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
  return scheduler?.jobId === job.id;
}
