// Deduplication, and removals at the end of a job.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { bulk, scene, until } from "./scene.mts";

test("a duplicate gets the id of the job that holds its deduplication id", async (t) => {
  const { queue, events } = scene(t);
  const told: object[] = [];
  (await events()).on("deduplicated", (event) => told.push(event));
  const deduplication = { id: "a" };
  const first = await queue.add("job", {}, { deduplication });
  const [second, other, third] = await queue.addBulk([
    { name: "job", data: {}, opts: { deduplication, jobId: "second" } },
    { name: "job", data: {}, opts: { deduplication: { id: "b" }, jobId: "other" } },
    { name: "job", data: {}, opts: { deduplication: { id: "b" }, jobId: "third" } },
  ]);
  assert.deepEqual([second?.id, other?.id, third?.id], [first.id, "other", "other"]);
  assert.equal(await queue.getJob("second"), undefined);
  assert.equal((await queue.getJob("other"))?.deduplicationId, "b");
  await until(() => told.length === 2);
  assert.deepEqual(told, [
    { jobId: first.id, deduplicationId: "a", deduplicatedJobId: "second" },
    { jobId: "other", deduplicationId: "b", deduplicatedJobId: "third" },
  ]);
  assert.equal(await queue.getDeduplicationJobId("a"), first.id);
  assert.equal(await queue.removeDeduplicationKey("a"), 1);
  assert.equal(await queue.getDeduplicationJobId("a"), null);
  const next = await queue.add("job", {}, { deduplication });
  assert.notEqual(next.id, first.id);
  assert.equal(await first.removeDeduplicationKey(), false);
  assert.equal(await next.removeDeduplicationKey(), true);
});

test("a throttle outlasts a job that removes itself", async (t) => {
  const { queue, worker, flows } = scene(t);
  let completed = 0;
  worker(async () => {}).on("completed", () => completed++);
  const opts = { deduplication: { id: "a", ttl: 600_000 }, removeOnComplete: true };
  await queue.add("job", {}, { ...opts, jobId: "first" });
  await until(() => completed === 1);
  assert.equal((await queue.add("job", {}, opts)).id, "first");
  assert.equal((await flows().add({ name: "job", queueName: queue.name, opts })).job.id, "first");
  assert.equal(await queue.getJobCountByTypes(), 0);
});

test("a debounced job replaces the delayed one, and the last of a run follows it", async (t) => {
  const { queue, worker, events } = scene(t);
  const removed: string[] = [];
  (await events()).on("removed", ({ jobId }) => removed.push(jobId));
  const deduplication = { id: "a", replace: true, keepLastIfActive: true };
  const first = await queue.add("job", 1, { deduplication, delay: 600_000 });
  const second = await queue.add("job", 2, { deduplication });
  const runs: number[] = [];
  worker(
    async ({ data }) => {
      if (runs.push(data) > 1) return;
      for (const n of [3, 4]) {
        assert.equal((await queue.add("job", n, { deduplication })).id, second.id);
      }
    },
    { concurrency: 3 },
  );
  await until(async () => (await queue.getCompletedCount()) === 2 && removed.length);
  assert.deepEqual([runs, removed], [[2, 4], [first.id]]);
});

test("an age and a count hold together, and a job's option wins over its worker's", async (t) => {
  const { queue, worker } = scene(t);
  let completed = 0;
  worker(async () => {}, { removeOnComplete: { count: 0 } }).on("completed", () => completed++);
  const added = async (count: number, opts: object) => {
    const wanted = completed + count;
    await queue.addBulk(bulk(count, opts));
    await until(() => completed === wanted);
    return queue.getCompletedCount();
  };
  assert.equal(await added(2, {}), 0);
  assert.equal(await added(6, { removeOnComplete: false }), 6);
  assert.equal(await added(1, { removeOnComplete: { age: 3_600, count: 5 } }), 5);
  await setTimeout(60);
  assert.equal(await added(1, { removeOnComplete: { age: 0.05, limit: 2 } }), 4);
  await setTimeout(60);
  assert.equal(await added(1, { removeOnComplete: { age: 0.05, count: 1_000 } }), 1);
});

test("a processor may change its job's removal", async (t) => {
  const { queue, worker } = scene(t);
  let completed = 0;
  worker(async (job) => {
    job.opts.removeOnComplete = job.data.n === 0;
  }).on("completed", () => completed++);
  await queue.addBulk([...bulk(2, { removeOnComplete: true }), ...bulk(1)]);
  await until(() => completed === 3);
  assert.deepEqual(
    (await queue.getCompleted()).map((job) => job.data.n),
    [1],
  );
});

test("a waiting holder is not replaced, and a retry ignores the deduplication id", async (t) => {
  const { queue, worker } = scene(t);
  const deduplication = { id: "a", replace: true };
  const first = await queue.add("job", 1, { deduplication });
  assert.equal((await queue.add("job", 2, { deduplication })).id, first.id);
  let failures = 0;
  worker(() => Promise.reject(new Error("down"))).on("failed", () => failures++);
  await until(() => failures === 1);
  const holder = await queue.add("job", 3, { deduplication, delay: 600_000 });
  await first.retry();
  await until(() => failures === 2);
  assert.equal(await queue.getDeduplicationJobId("a"), holder.id);
});
