// Adds jobs until it is refused, and prints the error. After a drain it adds one more.

import { randomUUID } from "node:crypto";
import { Queue } from "../scene.mts";

const queue = new Queue("jobs", { connection: { timeoutMs: 3_000 } });
const job = () => ({ name: "task", data: {}, opts: { jobId: randomUUID().repeat(6) } });
try {
  for (let round = 0; round < 50; round++) await queue.addBulk(Array.from({ length: 100 }, job));
} catch (error) {
  console.log(JSON.stringify(error));
}
await queue.drain();
await queue.add("task", {});
await queue.close();
