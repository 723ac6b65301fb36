// The schedules that the node ticks, which `add` with `repeat` declares, and the listing of all.

import type { JobSchedulerJobOptions, JobsOptions, RepeatOptions } from "bullmq";
import type { Topic } from "../cluster/topic";
import { Code, LogdError, unsupported } from "../errors";
import { schedulerOf } from "./chains";
import { type Found, foundOf, jsonOf, recordOf } from "./format";
import { pages } from "./listing";
import type { SharedQueue } from "./shared-queue";

const ALIASES: Record<string, string> = {
  "@yearly": "0 0 1 1 *",
  "@annually": "0 0 1 1 *",
  "@monthly": "0 0 1 * *",
  "@weekly": "0 0 * * 0",
  "@daily": "0 0 * * *",
  "@hourly": "0 * * * *",
  "@minutely": "* * * * *",
  "@secondly": "* * * * * *",
  "@weekdays": "0 0 * * 1-5",
  "@weekends": "0 0 * * 0,6",
};

/** The job that each tick adds. */
export interface Template {
  name: string;
  data: string;
  opts: JobsOptions;
}

const msOf = (date: RepeatOptions["startDate"]) => (date ? new Date(date).getTime() : undefined);

/** The name for `add` with `repeat`. As in BullMQ 5, another rhythm is another schedule. */
export function nameOfRepeat(name: string, jobId: string | undefined, repeat: RepeatOptions) {
  const parts = [name, repeat.jobId ?? jobId, repeat.pattern ?? repeat.every, repeat.tz];
  return repeat.key ?? parts.filter(Boolean).join(":");
}

function rhythmOf({ pattern, every, tz, offset }: RepeatOptions): Record<string, unknown> {
  if (!pattern === !every) {
    throw new LogdError(Code.InvalidRequest, "a schedule needs either pattern or every");
  }
  if (offset) throw unsupported("the option offset in repeat", "use upsertJobScheduler");
  if (!pattern) return { "logd-every": every };
  return {
    "logd-cron": ALIASES[pattern] ?? pattern.replaceAll("?", "*"),
    // BullMQ's default is the zone of the process, and logd's is UTC.
    "logd-tz": tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone,
  };
}

/** Declares the schedule, and returns the id and the time of its next job. */
export async function declare(
  queue: SharedQueue,
  name: string,
  template: Template,
  given: RepeatOptions,
): Promise<{ id: string; dueMs: number }> {
  const { pattern, every, tz, limit } = given;
  const [startDate, endDate] = [msOf(given.startDate), msOf(given.endDate)];
  const repeat = { pattern, every, tz, limit, startDate, endDate };
  const opts = { ...template.opts, jobId: undefined, delay: undefined, repeat };
  const timestamp = Date.now();
  // BullMQ runs the first job of these at once, and it counts towards the limit.
  const startsAtOnce = every ? !startDate || startDate <= timestamp : !!given.immediately;
  const ticks = limit ? limit - Number(startsAtOnce && limit > 1) : undefined;
  const record = recordOf({ ...template, opts, timestamp }, name);
  const headers = { ...rhythmOf(given), "logd-start": startDate, "logd-end": endDate };
  for (const [key, value] of Object.entries({ ...headers, "logd-limit": ticks })) {
    if (value !== undefined) record.headers.set(key, `${value}`);
  }
  record.headers.set("logd-kind", "schedule");
  await queue.topic.ready();
  const before = await findSchedule(queue, name);
  // It stays where it is when the queue gets more partitions.
  const partition = before?.partition ?? queue.partitionOf(name);
  const wantsFirst = startsAtOnce && limit !== 1 && !before;
  const [offset] = await queue.append(partition, [queue.unitOf([record], true)]);
  const stored = await findSchedule(queue, name);
  // Of several processes that declare it at once, one has stored it.
  if (!wantsFirst || stored?.offset !== offset) {
    return { id: `${name}@${stored?.dueMs ?? 0}`, dueMs: stored?.dueMs ?? 0 };
  }
  const id = `${name}@${timestamp}.0`;
  const first = recordOf({ ...template, opts: { ...opts, repeatJobKey: name }, timestamp }, id);
  await queue.append(partition, [queue.unitOf([first])]);
  return { id, dueMs: timestamp };
}

export async function findSchedule(queue: SharedQueue, name: string): Promise<Found | undefined> {
  if (!name) return undefined;
  const request = { state: "scheduled", id: Buffer.from(name) };
  const found = await queue.topic.everywhere(async (partition) => {
    const { jobs } = await queue.topic.call(partition, "Queue.Jobs", request);
    return jobs.map((job) => foundOf(job, partition));
  });
  return found.flat()[0];
}

export async function allSchedules(topic: Topic): Promise<Found[]> {
  const found: Found[] = [];
  await topic.everywhere(async (partition) => {
    for await (const page of pages(topic, partition, "scheduled")) found.push(...page);
  });
  return found;
}

/** The time of the next job, or of a scheduler's last one; 0: none. */
export function nextOf(schedule: Found): number {
  return schedulerOf(schedule)?.nextMs ?? schedule.dueMs;
}

/** The schedule as the hash that BullMQ keeps in Redis. */
export function hashOf(schedule: Found): Record<string, string> {
  const { headers } = schedule.record;
  const job = jsonOf(schedule.id, schedule);
  const { repeat, jobId: _, ...opts }: JobSchedulerJobOptions = job.opts;
  const scheduler = schedulerOf(schedule);
  const declared = scheduler?.timing ??
    repeat ?? {
      pattern: headers.get("logd-cron"),
      every: headers.get("logd-every"),
      tz: headers.get("logd-tz"),
      limit: headers.get("logd-limit"),
      startDate: headers.get("logd-start"),
      endDate: headers.get("logd-end"),
    };
  const hash = {
    ...declared,
    name: job.name,
    ic: scheduler?.iterations ?? schedule.ticks + 1,
    data: job.data,
  };
  const fields = Object.entries({ ...hash, opts: JSON.stringify(opts) });
  const given = fields.filter(([, value]) => (value ?? "{}") !== "{}");
  return Object.fromEntries(given.map(([key, value]) => [key, `${value}`]));
}
