// Two workers run a quick scheduler until their input ends, and tell the count of each job.

import { once } from "node:events";
import type { Job } from "bullmq";
import { Queue, Worker } from "../scene.mts";

const counts: number[] = [];
const errors: string[] = [];
const run = async (job: Job) => counts.push(JSON.parse(JSON.stringify(job.opts)).repeat.count);
// No check for stranded chains mends what a failover might break.
const workers = [60_000, 60_001].map((timeoutMs) =>
  new Worker("jobs", run, { connection: { timeoutMs }, skipStalledCheck: true }).on(
    "error",
    (error) => errors.push(error.message),
  ),
);
const queue = new Queue("jobs", { connection: { timeoutMs: 60_000 } });
await queue.upsertJobScheduler("poll", { every: 10 }, { name: "look", data: { n: 1 } });
await once(process.stdin.resume(), "end");
await Promise.all([queue, ...workers].map((each) => each.close()));
console.log(JSON.stringify({ counts, errors }));
