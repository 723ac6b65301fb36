// What BullMQ keeps of a job's earlier runs. The node stores it as the job's note, without reading it.

import type { JobProgress } from "bullmq";

const NOTE_BYTES_MAX = 16 * 1024;
const REASON_CHARACTERS_MAX = 2_000;

/** Where among the waiting jobs of its priority a job is put. */
export type Placement = "front" | "back" | "later";

/** The counts are added to the node's, which begin at 0 again when an ended job is retried. */
export interface Note {
  attemptsMade?: number;
  attemptsStarted?: number;
  stalledCounter?: number;
  /** The node's count of losses when a worker last told of a stall. */
  lossesSeen?: number;
  /** Whether a lock has expired since the job was added, or retried after its end. */
  hasLostLock?: boolean;
  progress?: JobProgress;
  failedReason?: string;
  stacktrace?: string[];
  /** The latest that a worker has given it. */
  delay?: number;
  processedOn?: number;
  processedBy?: string;
}

export function noteOf(headers: Map<string, string>): Note {
  const text = headers.get("logd-note");
  try {
    return (text && JSON.parse(text)) || {};
  } catch {
    return {};
  }
}

/** The oldest stack traces give way if the note is too large. */
export function encodeNote(note: Note): Buffer {
  const stacktrace = note.stacktrace && [...note.stacktrace];
  const failedReason = note.failedReason?.slice(0, REASON_CHARACTERS_MAX);
  for (;;) {
    const text = Buffer.from(JSON.stringify({ ...note, failedReason, stacktrace }));
    if (text.length <= NOTE_BYTES_MAX || !stacktrace?.length) return text;
    const oldest = stacktrace.shift() as string;
    if (!stacktrace.length && oldest.length > 1)
      stacktrace.push(oldest.slice(0, oldest.length / 2));
  }
}
