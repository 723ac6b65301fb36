import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { bulk, scene, until } from "./scene.mts";

test("getNextJob leases one job, whatever the worker's concurrency", async (t) => {
  const { queue, worker } = scene(t);
  await queue.addBulk(bulk(5));
  const manual = worker(null, { concurrency: 5 });
  await manual.waitUntilReady();
  const job = await manual.getNextJob("mine");
  assert.equal(await queue.getActiveCount(), 1);
  await job?.moveToCompleted("done", "mine", false);
});

test("a run that finds no child to await counts as one start", async (t) => {
  const { queue, worker } = scene(t);
  const { id } = await queue.add("parent", {});
  const job = await worker(null).getNextJob("mine");
  assert.equal(await job.moveToWaitingChildren("mine"), false);
  await job.moveToCompleted("done", "mine", false);
  assert.equal((await queue.getJob(`${id}`))?.attemptsStarted, 1);
});

test("a second answer with the same token misses its lock", async (t) => {
  const { queue, worker } = scene(t);
  await queue.add("job", {});
  const job = await worker(null).getNextJob("mine");
  await job.moveToCompleted("done", "mine", false);
  await assert.rejects(job.moveToCompleted("again", "mine", false), /Missing lock/);
});

test("a job stalls when its lock expires, unless the program has extended it", async (t) => {
  const { queue, worker, events } = scene(t);
  await queue.addBulk(bulk(2));
  const heard: string[] = [];
  (await events()).on("stalled", ({ jobId }) => heard.push(jobId));
  const manual = worker(null, { lockDuration: 60_000, stalledInterval: 20 });
  const kept = await manual.getNextJob("first");
  const lost = await manual.getNextJob("second");
  assert.equal(await kept.extendLock("first", 60_000), 1);
  assert.equal(await lost.extendLock("second", 1), 1);
  await manual.startStalledCheckTimer();
  await until(() => heard.length);
  assert.deepEqual(heard, [lost.id]);
  await assert.rejects(lost.moveToCompleted("late", "second", false), /Missing lock/);
  const again = await manual.getNextJob("third");
  assert.deepEqual([again.id, again.stalledCounter, again.attemptsMade], [lost.id, 1, 0]);
  await kept.moveToCompleted("done", "first", false);
});

test("with skipLockRenewal, a job that hangs fails beyond maxStalledCount, and runs after a retry", async (t) => {
  const { queue, worker } = scene(t);
  await queue.add("job", {});
  const hanging = worker(null, { lockDuration: 1, skipLockRenewal: true });
  await hanging.getNextJob(`${hanging.id}:0`);
  const other = worker(async () => {}, { stalledInterval: 20, maxStalledCount: 0 });
  const [job, error] = await once(other, "failed", { signal: AbortSignal.timeout(60_000) });
  assert.equal(error.message, "job stalled more than allowable limit");
  await job.retry();
  await until(() => job.isCompleted());
  assert.equal((await queue.getJob(job.id))?.stalledCounter, 1);
});

test("an active job can be removed once its lock has expired", async (t) => {
  const { queue, worker } = scene(t);
  await queue.addBulk(bulk(2));
  const locked = await worker(null).getNextJob("mine");
  const expired = await worker(null, { lockDuration: 1 }).getNextJob("mine");
  await until(() => queue.remove(`${expired.id}`));
  assert.equal(await queue.remove(`${locked.id}`), 0);
  assert.deepEqual(await queue.getJobCounts("active", "waiting"), { active: 1, waiting: 0 });
});
