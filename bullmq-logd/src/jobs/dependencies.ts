// What parents know of their children, and the wait until they know it.

import type { JobChild } from "../cluster/messages";
import type { WireRecord } from "../cluster/records";
import type { Topic } from "../cluster/topic";
import { type Found, failureOf, parsed } from "./format";
import { QueueName } from "./names";
import type { Place } from "./shared-queue";

/** For how long a call waits for children and reports to reach their queues. */
const MOVE_MS = 5_000;
const AWAITED_MAX = 1_000;

/** The header `bullmq-children` of a parent in a fixed flow that this package has stored. */
interface Notes {
  /** BullMQ's names of the queues whose topics have other names. */
  queues?: Record<string, string>;
  /** The indexes of the children that it forgets if they fail. */
  dropped?: number[];
}

/** Whether the job is in a flow that takes no children and lets none go. */
export function isFixed({ headers }: WireRecord): boolean {
  return headers.has("logd-flow") && !headers.has("logd-open");
}

export function hasParent(job: { record: WireRecord; parentNote?: Buffer }): boolean {
  return job.record.headers.has("logd-parent") || !!job.parentNote?.length;
}

/** A move is certain without this wait, so a failure to see it is no failure of the call. */
async function moved(topic: Topic, partition: number, offsets: number[]): Promise<Place[]> {
  const request = { offsets, moved: true, maxWaitMs: MOVE_MS };
  const answer = await topic.call(partition, "Queue.Await", request).catch(() => undefined);
  return answer?.dropped.map((offset) => ({ partition, offset })) ?? [];
}

/**
 * Waits until these children of one partition, or their reports, have reached their queues.
 *
 * Returns the records among them that the leader has dropped.
 */
export async function untilMoved(topic: Topic, places: Place[]): Promise<Place[]> {
  const calls: Promise<Place[]>[] = [];
  for (let at = 0; at < places.length; at += AWAITED_MAX) {
    const offsets = places.slice(at, at + AWAITED_MAX).map(({ offset }) => offset);
    calls.push(moved(topic, (places[at] as Place).partition, offsets));
  }
  return (await Promise.all(calls)).flat();
}

/** Waits until the parents of all children in the queue know what has happened to them so far. */
export async function untilAllReported(topic: Topic): Promise<void> {
  await topic.everywhere((partition) => moved(topic, partition, []));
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
  if (!parent) return [];
  const children: JobChild[] = [];
  let cursor: number[] = [];
  do {
    const request = { state: "children", offset: parent.offset, limit: 1_000, cursor };
    const page = await topic.call(parent.partition, "Queue.Jobs", request);
    children.push(...page.children);
    cursor = page.cursor;
  } while (cursor.length);
  const notes = (parsed(parent.record.headers.get("bullmq-children")) ?? {}) as Notes;
  const queues = new Map(Object.entries(notes.queues ?? {}));
  const dropped = new Set(notes.dropped);
  return children.flatMap((child, index) => {
    const group = groupOf(child);
    if (!group || (group === "ignored" && dropped.has(index))) return [];
    const label = child.label.toString() || queues.get(child.queue);
    const key = `${label ?? new QueueName(child.queue).qualified}:${child.id}`;
    const value =
      group === "processed"
        ? child.result.toString() || "null"
        : failureOf(child.reason, child.error);
    return [{ key, group, value }];
  });
}
