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
