import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { type TestContext, test } from "node:test";
import { Job } from "bullmq";
import { numbers, scene, until } from "./scene.mts";

const { Channel } = createRequire(import.meta.url)("../dist/cluster/channel.js");

/** Returns how many lookups of jobs there have been since. */
function lookups(t: TestContext): () => number {
  const isLookup = (call: { arguments: unknown[] }) => call.arguments[0] === "Queue.Jobs";
  const { mock } = t.mock.method(Channel.prototype, "call");
  return () => mock.calls.filter(isLookup).length;
}

test("waitUntilFinished needs no lookup, before or after the job's end", async (t) => {
  const { queue, worker, events } = scene(t);
  const listener = await events();
  queue.setMaxListeners(0);
  const running = worker(async ({ data }) => {
    if (data.fails) throw new Error("no good");
    return data.n;
  });
  await running.waitUntilReady();
  const finish = async (data: object, opts = {}) =>
    (await queue.add("job", data, opts)).waitUntilFinished(listener);
  const count = lookups(t);
  // The first asks the node what it can do.
  await until(async () => {
    const before = count();
    await (await queue.add("job", {}, { delay: 1 })).waitUntilFinished(listener);
    return count() === before;
  });
  const before = count();
  assert.equal(await finish({ n: 7 }, { jobId: "mine" }), 7);
  await assert.rejects(finish({ fails: true }), /no good/);
  // Last, because a slow disk draws it out until the leader expects no more callers.
  assert.deepEqual(await Promise.all(numbers(20).map((n) => finish({ n }))), numbers(20));
  await assert.rejects(new Job(queue, "job", {}, {}, "0-999").waitUntilFinished(listener), /Miss/);
  assert.equal(count(), before);
});

test("waitUntilFinished tells the end of a job whose event has passed", async (t) => {
  const { queue, worker, events } = scene(t);
  const listener = await events();
  worker(async ({ data }) => {
    if (data.fails) throw new Error("no good");
    return data.n;
  });
  const ended = async (data: object, opts = {}) => {
    const job = await queue.add("job", data, opts);
    await job.waitUntilFinished(listener).catch(() => {});
    await until(async () => !(await queue.getJobCountByTypes("active", "waiting")));
    return job;
  };
  queue.setMaxListeners(0);
  const plain = await ended({ n: 1 });
  assert.equal(await plain.waitUntilFinished(listener), 1);
  const named = await ended({ n: 2 }, { jobId: "mine" });
  assert.equal(await named.waitUntilFinished(listener), 2);
  assert.equal(
    await (await queue.add("job", {}, { jobId: "mine" })).waitUntilFinished(listener),
    2,
  );
  await assert.rejects((await ended({ fails: true })).waitUntilFinished(listener), /no good/);
  const removed = await ended({ n: 3 }, { removeOnComplete: true });
  await assert.rejects(removed.waitUntilFinished(listener), /Missing key/);
  // A job with an id of its own does not also have that of its place.
  const [from, to] = [plain, removed].map((job) => Number(job.id?.slice(2)));
  const byPlace = numbers(Number(to) - Number(from)).map((n) =>
    new Job(queue, "job", {}, {}, `0-${Number(from) + n}`).waitUntilFinished(listener),
  );
  const results = (await Promise.allSettled(byPlace)).filter((it) => it.status === "fulfilled");
  assert.deepEqual(results, [{ status: "fulfilled", value: 1 }]);
});

test("waitUntilFinished gets the end of a removed job whose event is on its way", async (t) => {
  const { queue, worker, events } = scene(t);
  // The listener's pages are held back until somebody else looks at the events.
  let release = () => {};
  let held = Promise.resolve();
  const { call } = Channel.prototype;
  t.mock.method(Channel.prototype, "call", function (this: unknown, ...given: unknown[]) {
    const made = call.apply(this, given);
    if (given[0] !== "Queue.Events") return made;
    const isPoll = (given[1] as { maxWaitMs: number }).maxWaitMs > 0;
    return { ...made, result: made.result.finally(() => (isPoll ? held : release())) };
  });
  const listener = await events();
  const running = worker(async ({ data }) => data.n);
  for (const n of numbers(3)) {
    held = new Promise((resolve) => {
      release = resolve;
    });
    const completed = once(running, "completed");
    const job = await queue.add("job", { n }, { jobId: "reused", removeOnComplete: true });
    await completed;
    assert.equal(await job.waitUntilFinished(listener).finally(release), n);
  }
});
