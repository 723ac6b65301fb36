// BullMQ's states and ranges, over the partitions of a queue.

import type { JobState } from "bullmq";
import type { Description } from "../cluster/messages";
import type { Topic } from "../cluster/topic";
import { type Found, foundOf, placeOf, priorityOf } from "./format";

const PAGE_JOBS = 1_000;

const STATES = {
  waiting: "waiting",
  prioritized: "waiting",
  active: "leased",
  delayed: "delayed",
  completed: "done",
  failed: "failed",
  "waiting-children": "held",
} as const satisfies Record<JobState, string>;

/** The state for one of BullMQ's job types. No job is in a type such as `paused`. */
export function stateNamed(type: string): JobState | undefined {
  if (type === "wait") return "waiting";
  return Object.hasOwn(STATES, type) ? (type as JobState) : undefined;
}

export function stateOf(job: Found | undefined): JobState | "unknown" {
  if (job?.state === "waiting") return priorityOf(job) ? "prioritized" : "waiting";
  const states = Object.keys(STATES) as JobState[];
  return states.find((state) => STATES[state] === job?.state) ?? "unknown";
}

export function describe(topic: Topic, priorities = [0]): Promise<Description[]> {
  return topic.everywhere((at) => topic.call(at, "Queue.Describe", { priorities }));
}

/** The waiting jobs without a priority. They precede the others. */
function plainOf(counts: Description): number {
  return counts.waitingByPriority[0] ?? 0;
}

export function countOf(state: JobState, counts: Description): number {
  if (state === "waiting") return plainOf(counts);
  return state === "prioritized" ? counts.waiting - plainOf(counts) : counts[STATES[state]];
}

export function sum(numbers: number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

/** Redis's inclusive indexes, which count from the end if negative, as bounds for `slice`. */
export function boundsOf(start: number, end: number, size: number): [number, number] {
  const from = start < 0 ? Math.max(size + start, 0) : start;
  return [from, Math.max(from, Math.min(end < 0 ? size + end + 1 : end + 1, size))];
}

/** Pages of the jobs in one of logd's states, in the leader's order. */
export async function* pages(
  topic: Topic,
  partition: number,
  state: string,
  { skip = 0, count = Infinity } = {},
): AsyncGenerator<Found[]> {
  let place: object = { skip };
  for (let left = count; left > 0; ) {
    const request = { state, limit: Math.min(left, PAGE_JOBS), ...place };
    const { jobs, cursor } = await topic.call(partition, "Queue.Jobs", request);
    yield jobs.map((job) => foundOf(job, partition));
    left = cursor.length ? left - jobs.length : 0;
    place = { cursor };
  }
}

/** Every job in one of BullMQ's states, a page at a time. */
export async function* scan(topic: Topic, state: JobState): AsyncGenerator<Found> {
  for (const [partition, counts] of (await describe(topic)).entries()) {
    const skip = state === "prioritized" ? plainOf(counts) : 0;
    const count = state === "waiting" ? countOf(state, counts) : Infinity;
    for await (const page of pages(topic, partition, STATES[state], { skip, count })) {
      yield* page.filter((job) => stateOf(job) === state);
    }
  }
}

function ascending(a: Found, b: Found): number {
  const byPriority = a.state === "waiting" ? priorityOf(a) - priorityOf(b) : 0;
  const timeOf = (job: Found) => job.endedMs || job.dueMs || job.record.timestamp;
  return byPriority || timeOf(a) - timeOf(b);
}

/** The jobs at these indexes of a state. It reads no others, except to merge partitions. */
export async function range(
  topic: Topic,
  all: Description[],
  state: JobState,
  { start, end, asc }: { start: number; end: number; asc: boolean },
): Promise<Found[]> {
  const [from, to] = boundsOf(start, end, sum(all.map((counts) => countOf(state, counts))));
  const skipped = all.length === 1 ? from : 0;
  const isReversed = asc === (state === "completed" || state === "failed");
  const parts = all.map(async (counts, partition) => {
    const size = countOf(state, counts);
    const count = from < to ? Math.min(to, size) - skipped : 0;
    const first = state === "prioritized" ? plainOf(counts) : 0;
    const skip = first + (isReversed ? size - skipped - count : skipped);
    const jobs: Found[] = [];
    for await (const page of pages(topic, partition, STATES[state], { skip, count })) {
      jobs.push(...page.filter((job) => stateOf(job) === state));
    }
    return isReversed ? jobs.reverse() : jobs;
  });
  const jobs = (await Promise.all(parts)).flat();
  if (all.length === 1) return jobs;
  return jobs.sort((a, b) => (asc ? ascending(a, b) : ascending(b, a))).slice(from, to);
}

/** Any partition may have the id, because other clients can choose a partition by a key. */
export async function find(topic: Topic, id: string): Promise<Found | undefined> {
  const ask = async (partition: number, fields: object) => {
    const { jobs } = await topic.call(partition, "Queue.Jobs", fields);
    return jobs.map((job) => foundOf(job, partition)).find((job) => stateOf(job) !== "unknown");
  };
  if (!id) return undefined;
  const named = await topic.everywhere((partition) => ask(partition, { id: Buffer.from(`${id}`) }));
  const place = placeOf(id);
  if (named.some(Boolean) || !place || place.partition >= topic.partitions) {
    return named.find(Boolean);
  }
  const placed = await ask(place.partition, { offset: place.offset });
  return placed?.id === id ? placed : undefined;
}

/** The same job with its history, which the leader reads from the log. */
export async function withHistory(topic: Topic, job: Found, untilEnd = true): Promise<Found> {
  // The lines of a log may follow the job's end, and are asked for alone so that more of them fit.
  const request = { offset: job.offset, history: true, untilEnd, lines: !untilEnd };
  const [again] = (await topic.call(job.partition, "Queue.Jobs", request)).jobs;
  return again && again.state !== "gone" ? foundOf(again, job.partition) : job;
}
