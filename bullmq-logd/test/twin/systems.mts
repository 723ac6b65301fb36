// BullMQ's classes for the two systems that are compared.

import * as bullmq from "bullmq";
import { createLogdBackend } from "bullmq-logd";

export const SYSTEMS = ["redis", "logd"] as const;
export type System = (typeof SYSTEMS)[number];

export const REDIS = { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) };

type Classes = Pick<typeof bullmq, "Queue" | "Worker" | "FlowProducer">;

export function classesOf(system: System): Classes & { connection: object } {
  const classes = system === "redis" ? bullmq : bullmq.withBackend(createLogdBackend);
  return { ...(classes as Classes), connection: system === "redis" ? REDIS : {} };
}

/** What a call has returned, or that it has thrown. */
export type Outcome = { value?: unknown; error?: string };

export function outcomeOf(act: () => Promise<unknown>): Promise<Outcome> {
  return act().then(
    (value) => ({ value }),
    (error) => ({ error: String(error) }),
  );
}

/** The name of a job in both systems. Each job has a name of its own, except a scheduler's. */
export function labelOf(job: { id?: string; name: string }): string {
  return job.id?.startsWith("repeat:") ? job.id : job.name;
}
