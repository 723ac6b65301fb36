import { randomUUID } from "node:crypto";
import type { IQueueBackend, JobsOptions } from "bullmq";
import type { JobChild } from "../cluster/messages";
import type { WireRecord } from "../cluster/records";
import type { Topic } from "../cluster/topic";
import { Code, LogdError, unsupported } from "../errors";
import { backoffMs, now, sleep } from "../timing";
import type { Connection } from "./connection";
import { type Found, failureOf, parsed, recordOf } from "./format";
import { QueueName } from "./names";
import type { SharedQueue } from "./shared-queue";
import { REMOVE_SELF, ruleOf } from "./terms";

/** What a parent knows of its children beyond `logd-children`, where there is anything. */
const NOTES = "bullmq-children";
/** For how long `add` waits for the children to reach their queues. */
const ARRIVAL_MS = 5_000;

interface Notes {
  /** BullMQ's names of the queues whose topics have other names. */
  queues?: Record<string, string>;
  /** The indexes of those that it forgets if they fail. */
  dropped?: number[];
}

export type FlowEntry = Parameters<IQueueBackend["addFlow"]>[0][number];

interface Member {
  name: QueueName;
  queue: SharedQueue;
  partition: number;
  /** `QUEUE/PARTITION/ID`. */
  address: string;
  record: WireRecord;
  /** Its whole flow, root first. */
  flow: Member[];
  children: string[];
  notes: Notes;
}

export function parentRefusal(): LogdError {
  return unsupported("the option parent", "add the parent with its children, in one flow");
}

/** Whether the parent forgets the child if that fails. Removing it has this effect by default. */
function isDropped(opts: JobsOptions): boolean {
  const hasPolicy =
    opts.failParentOnFailure || opts.continueParentOnFailure || opts.ignoreDependencyOnFailure;
  return (
    !!opts.removeDependencyOnFailure || (!hasPolicy && ruleOf(opts.removeOnFail) === REMOVE_SELF)
  );
}

function policyOf(opts: JobsOptions): string {
  if (opts.failParentOnFailure) return "fail";
  if (opts.continueParentOnFailure) return "continue";
  return opts.ignoreDependencyOnFailure || isDropped(opts) ? "ignore" : "wait";
}

function adopt(parent: Member, child: Member, opts: JobsOptions): void {
  const { topic, qualified } = child.name;
  const index = parent.children.push(child.address) - 1;
  child.flow = parent.flow;
  child.flow.push(child);
  child.record.headers
    .set("logd-kind", "child")
    .set("logd-to", topic)
    .set("logd-partition", `${child.partition}`)
    .set("logd-parent", parent.address)
    .set("logd-index", `${index}`)
    .set("logd-on-failure", policyOf(opts));
  if (qualified !== new QueueName(topic).qualified) {
    parent.notes.queues = { ...parent.notes.queues, [topic]: qualified };
  }
  if (isDropped(opts)) {
    parent.notes.dropped ??= [];
    parent.notes.dropped.push(index);
  }
}

/** The roots. BullMQ lists parents before their children, and mixes the flows of one call. */
async function rootsOf(connection: Connection, entries: FlowEntry[]): Promise<Member[]> {
  const parents = new Map<string, Member>();
  const roots: Member[] = [];
  for (const { jobData, jobId, prefix, queueName, parentKeyOpts } of entries) {
    if (jobId.includes("\n")) {
      throw new LogdError(Code.InvalidRequest, "an id in a flow has a line break", "leave it out");
    }
    const name = new QueueName(queueName, prefix);
    const queue = connection.queue(name.topic);
    await queue.topic.ready();
    const partition = queue.partitionOfJob(jobData.opts, jobId);
    const address = `${name.topic}/${partition}/${jobId}`;
    const record = recordOf(jobData, jobId);
    const member: Member = {
      name,
      queue,
      partition,
      address,
      record,
      flow: [],
      children: [],
      notes: {},
    };
    if (jobData.parentKey) {
      const parent = parents.get(jobData.parentKey);
      if (!parent) throw parentRefusal();
      adopt(parent, member, jobData.opts);
    } else {
      member.flow.push(member);
      roots.push(member);
    }
    if (parentKeyOpts.addToWaitingChildren) parents.set(`${name.qualified}:${jobId}`, member);
  }
  return roots;
}

function recordsOf(flow: Member[]): WireRecord[] {
  const token = randomUUID();
  return flow.map(({ record, children, notes }) => {
    if (flow.length > 1) record.headers.set("logd-flow", token);
    if (children.length) record.headers.set("logd-children", children.join("\n"));
    if (notes.queues || notes.dropped) record.headers.set(NOTES, JSON.stringify(notes));
    return record;
  });
}

/** Adds each flow as one batch, after all have been checked. Returns the id of each entry's job. */
export async function addFlows(connection: Connection, entries: FlowEntry[]): Promise<string[]> {
  const roots = await rootsOf(connection, entries);
  const flows = roots.map(({ queue, partition, flow }) => {
    return { queue, partition, unit: queue.unitOf(recordsOf(flow), flow.length > 1) };
  });
  const parents = flows.filter(({ unit }) => unit.isAlone);
  for (const queue of new Set(parents.map((flow) => flow.queue))) await queue.prepare();
  const lasts = new Map<string, { topic: Topic; partition: number; offset: number }>();
  await Promise.all(
    flows.map(async ({ queue, partition, unit }) => {
      const [first = 0] = await queue.append(partition, [unit]);
      const last = { topic: queue.topic, partition, offset: first + unit.records.length - 1 };
      if (unit.isAlone) lasts.set(`${queue.topic.name}/${partition}`, last);
    }),
  );
  await Promise.all([...lasts.values()].map(untilMoved));
  // An entry without a parent is the next root. A deduplicated one has the id of the earlier job.
  let root = 0;
  return entries.map(({ jobData, jobId }) => {
    return (jobData.parentKey ? undefined : flows[root++]?.unit.holderId) ?? jobId;
  });
}

/** Programs look at the children once `add` has returned. The flow is safe without this wait. */
async function untilMoved(last: { topic: Topic; partition: number; offset: number }) {
  const deadlineMs = now() + ARRIVAL_MS;
  const request = { offsets: [last.offset], maxWaitMs: ARRIVAL_MS };
  for (let round = 0; now() < deadlineMs; round++) {
    const answer = await last.topic.call(last.partition, "Queue.Await", request).catch(() => null);
    if (!answer || answer.jobs.length) return;
    await sleep(backoffMs(round));
  }
}

/** A child under BullMQ's key, in one of BullMQ's four groups. */
export interface Dependency {
  key: string;
  group: "processed" | "unprocessed" | "ignored" | "failed";
  /** The result as JSON, or the error. */
  value: string;
}

function groupOf(child: JobChild): Dependency["group"] | undefined {
  if (child.state === "done") return "processed";
  if (child.reason === "discarded" && child.onFailure === "wait") return undefined;
  if (child.state === "pending" || child.onFailure === "wait") return "unprocessed";
  return child.onFailure === "fail" ? "failed" : "ignored";
}

export async function dependenciesOf(topic: Topic, parent?: Found): Promise<Dependency[]> {
  if (!parent?.record.headers.has("logd-children")) return [];
  const children: JobChild[] = [];
  let cursor: number[] = [];
  do {
    const request = { state: "children", offset: parent.offset, limit: 1_000, cursor };
    const page = await topic.call(parent.partition, "Queue.Jobs", request);
    children.push(...page.children);
    cursor = page.cursor;
  } while (cursor.length);
  const notes = (parsed(parent.record.headers.get(NOTES)) ?? {}) as Notes;
  const queues = new Map(Object.entries(notes.queues ?? {}));
  const dropped = new Set(notes.dropped);
  return children.flatMap((child, index) => {
    const group = groupOf(child);
    if (!group || (group === "ignored" && dropped.has(index))) return [];
    const key = `${queues.get(child.queue) ?? new QueueName(child.queue).qualified}:${child.id}`;
    const value =
      group === "processed"
        ? child.result.toString() || "null"
        : failureOf(child.reason, child.error);
    return [{ key, group, value }];
  });
}
