// What a job keeps from run to run, and where it waits for the next one.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { DelayedError, type Job, QueueEventsProducer } from "bullmq";
import { createLogdBackend } from "bullmq-logd";
import { bulk, connection, numbers, scene, until } from "./scene.mts";

test("a step job goes on from its data, with all that its earlier runs have left", async (t) => {
  const { queue, worker } = scene(t);
  const seen: unknown[] = [];
  worker(async (job, token) => {
    const { step } = job.data;
    seen.push([step, job.attemptsMade, job.attemptsStarted, job.progress, job.stacktrace?.length]);
    await job.updateData({ step: step + 1 });
    await job.updateProgress(10 * (step + 1));
    if (step === 0) throw new Error("down");
    if (step === 1) await job.moveToDelayed(Date.now() + 10, token);
    if (step === 1) throw new DelayedError();
  });
  const { id = "" } = await queue.add("job", { step: 0 }, { attempts: 2 });
  await until(() => queue.getCompletedCount());
  assert.deepEqual(seen, [
    [0, 0, 1, 0, 0],
    [1, 1, 2, 10, 1],
    [2, 1, 3, 20, 1],
  ]);
  const job = await queue.getJob(id);
  assert.deepEqual(
    [job?.data, job?.attemptsMade, job?.attemptsStarted, job?.failedReason],
    [{ step: 3 }, 2, 3, "down"],
  );
  assert.equal(await queue.getJobCountByTypes("waiting", "completed"), 1);
});

test("a retry goes to the back, and a lifo job to the front", async (t) => {
  const { queue, worker } = scene(t);
  await queue.add("retried", {}, { attempts: 2 });
  const late = await queue.add("promoted", {}, { delay: 60_000 });
  await Promise.all([queue.add("plain", {}), queue.add("lifo", {}, { lifo: true })]);
  await late.promote();
  const names: string[] = [];
  worker(async (job) => {
    names.push(job.name);
    if (job.name === "retried" && !job.attemptsMade) throw new Error("down");
  });
  await until(async () => (await queue.getCompletedCount()) === 4);
  assert.deepEqual(names, ["lifo", "retried", "plain", "promoted", "retried"]);
});

test("retry keeps the attempts unless it is told to reset them", async (t) => {
  const { queue, worker } = scene(t);
  const attempts: number[] = [];
  worker(async (job) => {
    attempts.push(job.attemptsMade);
    throw new Error("x".repeat(1_500));
  });
  const job = await queue.add("job", {}, { attempts: 2 });
  for (const resetAttemptsMade of [false, true]) {
    await until(() => queue.getFailedCount());
    await job.retry("failed", { resetAttemptsMade });
  }
  await until(() => queue.getFailedCount());
  assert.deepEqual(attempts, [0, 1, 2, 0, 1]);
  const [failed] = await queue.getFailed();
  assert.deepEqual([failed?.failedReason.length, failed?.stacktrace?.length], [1_500, 5]);
});

test("a long list has the times and the progress of its jobs", async (t) => {
  const { queue, worker } = scene(t);
  await queue.addBulk(bulk(60));
  worker((job: Job) => job.updateProgress(job.data.n % 2), { metrics: { maxDataPoints: 10 } });
  await until(async () => (await queue.getCompletedCount()) === 60);
  const jobs = await queue.getJobs("completed", 0, -1, true);
  assert.deepEqual(
    jobs.map((job) => [job.progress, Number(job.processedOn) >= job.timestamp]),
    numbers(60).map((n) => [n % 2, true]),
  );
  const { meta } = await queue.getMetrics("completed");
  assert.deepEqual([meta.count, meta.prevTS >= Number(jobs[0]?.timestamp)], [60, true]);
});

test("listeners are listed, and hear of due jobs, cleans and a program's own events", async (t) => {
  const { name, queue, events } = scene(t);
  const listener = await events();
  assert.equal((await queue.getQueueEvents()).length, 1);
  const waiting = once(listener, "waiting");
  const { id } = await queue.add("job", {}, { delay: 5 });
  assert.deepEqual((await waiting)[0], { jobId: id, prev: "delayed" });
  const cleaned = once(listener, "cleaned");
  await queue.clean(0, 0, "wait");
  assert.deepEqual((await cleaned)[0], { count: "1" });
  const own = once(listener, "paid");
  const producer = new QueueEventsProducer(name, { connection }, createLogdBackend);
  await producer.publishEvent({ eventName: "paid", order: 7 });
  await producer.close();
  assert.deepEqual((await own)[0], { order: "7" });
});
