// Sends large jobs to a worker, and makes many calls at once.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { connection, numbers, Queue, until, Worker } from "../scene.mts";

const texts = numbers(Number(process.argv[2])).map((n) => `${n % 10}`.repeat(900_000));
const queue = new Queue(randomUUID(), { connection });
await queue.addBulk(texts.map((text) => ({ name: "large", data: text })));
const counts = await Promise.all(numbers(150).map(() => queue.getWaitingCount()));
assert.deepEqual(new Set(counts), new Set([texts.length]));

const received: string[] = [];
const worker = new Worker(queue.name, async (job) => received.push(job.data), { connection });
await until(async () => (await queue.getCompletedCount()) === texts.length);
console.log(received.join() === texts.join() ? "whole" : "damaged");
await Promise.all([queue.close(), worker.close()]);
