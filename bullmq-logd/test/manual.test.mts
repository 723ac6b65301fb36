import assert from "node:assert/strict";
import { test } from "node:test";
import { bulk, scene } from "./scene.mts";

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
