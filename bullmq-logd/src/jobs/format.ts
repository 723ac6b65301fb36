// A job as a record. The `logd-` headers are those of the Python client.

import type { JobJson, JobSchedulerJobOptions, JobsOptions } from "bullmq";
import type { JobDescription } from "../cluster/messages";
import type { WireRecord } from "../cluster/records";
import { Code, LogdError } from "../errors";
import { QueueName } from "./names";
import { type Note, noteOf } from "./notes";
import { DEDUPLICATION, setTerms } from "./terms";

export const OPTIONS = "bullmq-opts";
const ID_BYTES_MAX = 255;
const DELAY_MS_MAX = 3650 * 86_400_000;
const PRIORITY_MAX = 2 ** 21;
/** Between the stack traces of a job's attempts, in its traceback. */
const NEXT_TRACE = "\n\nThe next attempt:\n";

/** A job that a leader has described. */
export interface Found extends Omit<JobDescription, "record"> {
  id: string;
  partition: number;
  record: WireRecord;
}

/** A job without `logd-id` is named by its place, as in the Python client. */
export function idOf(record: WireRecord, partition: number, offset: number): string {
  return record.headers.get("logd-id") ?? `${partition}-${offset}`;
}

/** Where the job would be that `idOf` names so for lack of an id of its own. */
export function placeOf(id: string): { partition: number; offset: number } | undefined {
  const [, partition, offset] = /^(0|[1-9]\d{0,8})-(0|[1-9]\d{0,14})$/.exec(id) ?? [];
  return partition ? { partition: Number(partition), offset: Number(offset) } : undefined;
}

export function foundOf(job: JobDescription, partition: number): Found {
  const record = {
    timestamp: job.record?.timestampMs ?? 0,
    value: job.record?.value?.toString() ?? "",
    headers: new Map(job.record?.headers.map(({ key, value }) => [key, value?.toString() ?? ""])),
  };
  return { ...job, partition, record, id: idOf(record, partition, job.offset) };
}

export function priorityOf(job: Found): number {
  return job.priority ?? Number(job.record.headers.get("logd-priority") ?? 0);
}

/** A whole number of milliseconds that a node accepts. */
export function delayOf(ms: number): number {
  if (!(ms <= DELAY_MS_MAX)) {
    throw new LogdError(Code.InvalidRequest, `the delay is ${ms} ms`, "give at most 10 years");
  }
  return Math.max(Math.ceil(ms), 0);
}

export function checkPriority(priority: number): void {
  if (!(Number.isInteger(priority) && priority >= 0 && priority < PRIORITY_MAX)) {
    const what = `Priority should be between 0 and ${PRIORITY_MAX - 1}`;
    throw new LogdError(Code.InvalidRequest, what);
  }
}

export function recordOf(
  job: Pick<JobJson, "name" | "data" | "opts" | "timestamp">,
  id: string | undefined,
): WireRecord {
  const { opts } = job;
  const timestamp = opts.timestamp ? Date.now() : job.timestamp;
  const headers = new Map<string, string>().set("logd-name", `${job.name}`);
  if (id) {
    if (Buffer.byteLength(id) > ID_BYTES_MAX) {
      throw new LogdError(Code.InvalidRequest, "the id is too long", "give at most 255 bytes");
    }
    headers.set("logd-id", id);
  }
  const delay = opts.delay ? delayOf(job.timestamp - timestamp + Number(opts.delay)) : 0;
  if (delay)
    headers.set("logd-delay", `${delay}`).set("logd-due", `${Math.ceil(timestamp + delay)}`);
  // Redis puts a job at the back when it is due, and heeds lifo only for one without a priority.
  if (delay) headers.set("logd-place", "later");
  else if (opts.lifo && !opts.priority) headers.set("logd-place", "front");
  if (opts.priority) {
    checkPriority(opts.priority);
    headers.set("logd-priority", `${opts.priority}`);
  }
  if (opts.attempts && opts.attempts >= 1) {
    headers.set("logd-attempts", `${Math.min(Math.ceil(opts.attempts), 2 ** 31 - 1)}`);
  }
  const backoff = backoffHeader(opts.backoff);
  if (backoff) headers.set("logd-backoff", backoff);
  setTerms(headers, opts);
  headers.set(OPTIONS, JSON.stringify(opts));
  return { timestamp, value: job.data, headers };
}

/** `FIRST,MAX,JITTER`, for workers in Python. They know no custom strategy. */
function backoffHeader(backoff: JobsOptions["backoff"]): string | undefined {
  if (!backoff) return undefined;
  const {
    type,
    delay = 0,
    jitter = 0,
  } = typeof backoff === "number" ? { type: "fixed", delay: backoff, jitter: 0 } : backoff;
  if (type !== "fixed" && type !== "exponential") return undefined;
  const first = delayOf(delay);
  return `${first},${type === "fixed" ? first : DELAY_MS_MAX},${jitter}`;
}

/** Undefined for text that is not JSON. */
export function parsed(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** The options of a job that another client has added. */
function foreignOptions(headers: Map<string, string>): JobsOptions {
  const opts: JobsOptions = { attempts: Number(headers.get("logd-attempts")) || 0 };
  if (headers.has("logd-id")) opts.jobId = headers.get("logd-id");
  if (headers.has("logd-delay")) opts.delay = Number(headers.get("logd-delay"));
  if (headers.has("logd-priority")) opts.priority = Number(headers.get("logd-priority"));
  const [delay, max, jitter] = headers.get("logd-backoff")?.split(",").map(Number) ?? [];
  if (delay) opts.backoff = { type: delay === max ? "fixed" : "exponential", delay, jitter };
  const [, queue, id] = /^([^/]+)\/\d+\/(.+)$/s.exec(headers.get("logd-parent") ?? "") ?? [];
  if (queue && id) opts.parent = { id, queue: new QueueName(queue).qualified };
  return opts;
}

/** The note tells of a parent that the job has joined, or with other text that it has left one. */
function parentOf(opts: JobsOptions, note?: Buffer): Pick<JobJson, "parent" | "parentKey"> {
  if (note?.length) {
    const parent = parsed(note.toString()) as JobJson["parent"];
    if (parent?.id) return { parent, parentKey: `${parent.queueKey}:${parent.id}` };
    delete opts.parent;
  }
  if (!opts.parent) return {};
  const { id, queue } = opts.parent;
  const parent: JobJson["parent"] = { id, queueKey: queue };
  if (opts.failParentOnFailure) parent.fpof = true;
  if (opts.removeDependencyOnFailure) parent.rdof = true;
  if (opts.ignoreDependencyOnFailure) parent.idof = true;
  if (opts.continueParentOnFailure) parent.cpof = true;
  return { parent, parentKey: `${queue}:${id}` };
}

/** What the record and the counts of its runs say about a job. */
export function jsonOf(
  id: string,
  {
    record,
    failures,
    losses,
    parentNote,
  }: Pick<Found, "record" | "failures" | "losses"> & { parentNote?: Buffer },
): JobJson {
  const { headers } = record;
  const own = parsed(headers.get(OPTIONS));
  const isOwn = typeof own === "object" && own !== null;
  const opts: JobSchedulerJobOptions = isOwn ? own : foreignOptions(headers);
  const json = {
    id,
    name: headers.get("logd-name") ?? "",
    data: record.value,
    opts,
    ...earlierRuns(noteOf(headers), failures, losses),
    timestamp: opts.timestamp ?? record.timestamp,
    delay: 0,
    priority: Number(headers.get("logd-priority") ?? 0),
    deduplicationId: headers.get(DEDUPLICATION),
    ...parentOf(opts, parentNote),
  } as JobJson;
  if (opts.repeat && headers.has("logd-schedule")) {
    json.repeatJobKey = headers.get("logd-schedule");
    // The job of a scheduler has brought its options along, and that of a tick has not.
    if (!opts.repeatJobKey) opts.prevMillis = Number(headers.get("logd-tick"));
  }
  // BullMQ would throw outside of the job's run, and the job would stay leased.
  if (record.value && parsed(record.value) === undefined) {
    json.data = "{}";
    json.deferredFailure = "the job's data is not JSON";
  }
  return json;
}

function earlierRuns(note: Note, failures: number, losses: number): Partial<JobJson> {
  return {
    progress: note.progress ?? 0,
    attemptsMade: (note.attemptsMade ?? 0) + failures,
    attemptsStarted: (note.attemptsStarted ?? 0) + failures + losses,
    stalledCounter: (note.stalledCounter ?? 0) + losses,
    failedReason: note.failedReason,
    stacktrace: note.stacktrace && JSON.stringify(note.stacktrace),
    processedOn: note.processedOn,
    processedBy: note.processedBy,
  };
}

export function tracebackOf(stacktrace: string[]): string {
  return stacktrace.join(NEXT_TRACE);
}

/** The text that BullMQ calls `failedReason`. A handler's error may have an empty message. */
export function failureOf(reason: string, error: string): string {
  return error || (reason === "attempts" || reason === "rejected" ? "" : reason);
}

function currentDelay(job: Found, { opts, timestamp }: JobJson): number {
  if (job.state === "held") return opts.delay ?? 0;
  if (job.state !== "delayed") return 0;
  const change = job.history.findLast(({ kind }) => /^(retried|returned|rescheduled)$/.test(kind));
  if (change) return job.dueMs - change.atMs;
  return noteOf(job.record.headers).delay ?? opts.delay ?? job.dueMs - timestamp;
}

function addFailure(json: JobJson, { reason, error, traceback }: Found): void {
  // The note has the uncut texts, if the worker that failed the job has left one.
  if (error && json.failedReason?.startsWith(error)) return;
  json.failedReason = failureOf(reason, error);
  if (traceback) json.stacktrace = JSON.stringify(traceback.split(NEXT_TRACE));
  json.stacktrace ??= "[]";
}

/** The job with its outcome, and with what its history says. */
export function describedJson(job: Found): JobJson {
  const json = jsonOf(job.id, job);
  const latest = (kind: string) => job.history.findLast((event) => event.kind === kind);
  const isDone = job.state === "done";
  json.priority = priorityOf(job);
  json.attemptsMade += Number(isDone);
  json.attemptsStarted += Number(isDone || job.state === "leased");
  const start = job.history.findLast(({ kind }) => kind === "leased" || kind === "revived");
  if (start) json.processedOn = start.kind === "leased" ? start.atMs : undefined;
  if (job.startedMs) json.processedOn = job.startedMs;
  json.finishedOn = job.endedMs || undefined;
  json.progress = parsed(job.progress.toString() || latest("progress")?.detail) ?? json.progress;
  json.delay = currentDelay(job, json);
  if (isDone) json.returnvalue = job.result.toString() || "null";
  if (job.state === "failed") {
    addFailure(json, job);
  } else if (job.failures && !json.stacktrace) {
    json.failedReason = latest("retried")?.detail.replace(/ ?\(again in [^)]+\)$/, "") ?? "";
  }
  return json;
}
