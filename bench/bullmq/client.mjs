// The sender or the worker of every lane: node client.mjs PACKAGE SYSTEM HOST:PORT
//
// Each line of its input is an order, `NAME QUEUE JOBS`. It prints a line when that is carried out.

import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";

const BULK = 1000;
const CONCURRENCY = 50;
const SENDERS = 64;

const [folder, system, address] = process.argv.slice(2);
const load = createRequire(join(folder, "package.json"));
const bullmq = load("bullmq");
const [host, port] = address.split(":");
const [{ Queue, QueueEvents, Worker }, connection] =
  system === "logd"
    ? [bullmq.withBackend(load(folder).createLogdBackend), { bootstrap: address }]
    : [bullmq, { host, port: Number(port) }];

const dataOf = (userId) => ({ userId, email: "alice@example.com" });
let queue;
let senders = [];
let events;
let worker;
let runs;

function fail(error) {
  console.error(error);
  process.exit(1);
}

/** Each sender takes the next number when `send` has resolved. */
function sendAll(jobs, send) {
  let next = 0;
  const loop = async (sender) => {
    while (next < jobs) await send(sender, next++);
  };
  return Promise.all(senders.map(loop));
}

const orders = {
  async open(name) {
    queue = new Queue(name, { connection }).on("error", fail);
    await queue.getJobCounts();
  },

  async gather(name) {
    // Queues with equal options would share a connection to logd, and on Redis they do not.
    const apart = (at) => ({ ...connection, ...(system === "logd" && { timeoutMs: 60_000 + at }) });
    const open = (_, at) => new Queue(name, { connection: apart(at) });
    senders = Array.from({ length: SENDERS }, open);
    await Promise.all(senders.map((sender) => sender.on("error", fail).waitUntilReady()));
  },

  async listen(name) {
    events = new QueueEvents(name, { connection }).on("error", fail);
    await events.waitUntilReady();
  },

  crowd(_name, jobs) {
    return sendAll(jobs, (sender, number) => sender.add("welcome", dataOf(number)));
  },

  results(_name, jobs) {
    return sendAll(jobs, async (sender, number) => {
      const job = await sender.add("welcome", { ...dataOf(number), answers: true });
      const result = await job.waitUntilFinished(events);
      if (result !== number) fail(`job ${number} has the result ${result}`);
    });
  },

  async bulk(_name, jobs) {
    for (let first = 0; first < jobs; first += BULK) {
      const job = (_, at) => ({ name: "welcome", data: dataOf(first + at) });
      await queue.addBulk(Array.from({ length: Math.min(BULK, jobs - first) }, job));
    }
  },

  async single(_name, jobs) {
    for (let number = 0; number < jobs; number++) await queue.add("welcome", dataOf(number));
  },

  async hire(name, jobs) {
    runs = new Uint32Array(jobs);
    const count = async ({ data }) => {
      runs[data.userId]++;
      return data.answers && data.userId;
    };
    worker = new Worker(name, count, { connection, concurrency: CONCURRENCY, autorun: false });
    await worker.on("error", fail).waitUntilReady();
  },

  work(_name, jobs) {
    let left = jobs;
    worker.run().catch(fail);
    return new Promise((resolve) => worker.on("completed", () => --left || resolve()));
  },

  async dismiss() {
    await worker.close();
    const wrong = runs.findIndex((count) => count !== 1);
    if (wrong >= 0) fail(`job ${wrong} has run ${runs[wrong]} times`);
  },

  async remove(_name, jobs) {
    const counts = await queue.getJobCounts();
    const stored = Object.values(counts).reduce((sum, count) => sum + count);
    if (stored !== jobs) fail(`${jobs} jobs were added: ${JSON.stringify(counts)}`);
    await Promise.all([events, ...senders.splice(0)].map((each) => each?.close()));
    await queue.obliterate();
    await queue.close();
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [order, name, jobs] = line.split(" ");
  await orders[order](name, Number(jobs));
  console.log();
}
