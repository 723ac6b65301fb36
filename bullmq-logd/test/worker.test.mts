import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { DelayedError, type FlowJob, type Job } from "bullmq";
import { bulk, numbers, scene, until } from "./scene.mts";

test("a worker holds no more jobs than it runs, and runs each once", async (t) => {
  const { queue, worker } = scene(t);
  await queue.addBulk(bulk(500));
  const seen: number[] = [];
  let open = () => {};
  const gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  let started = 0;
  const hold = (job: Job) => {
    started++;
    return gate.finally(() => seen.push(job.data.n));
  };
  worker(hold, { concurrency: 20 });
  await until(() => started >= 20);
  assert.deepEqual([await queue.getActiveCount(), await queue.getWaitingCount()], [20, 480]);
  open();
  await until(async () => (await queue.getCompletedCount()) === 500);
  assert.deepEqual(
    seen.sort((a, b) => a - b),
    numbers(500),
  );
});

test("a job whose processor only makes a generator fails", async (t) => {
  const { queue, worker } = scene(t);
  function* plain() {
    yield 1;
  }
  async function* awaiting() {
    yield 1;
  }
  await queue.addBulk(bulk(2));
  worker(async (job) => (job.data.n ? plain() : awaiting()))
    .removeAllListeners("error")
    .on("error", (error) => assert.match(error.message, /returned a generator/));
  await until(async () => (await queue.getJobCountByTypes("completed", "failed")) === 2);
  const failed = await queue.getFailed();
  assert.equal(failed.length, 2);
  for (const job of failed) assert.match(job.failedReason, /returned a generator/);
});

test("a job fails after its attempts, keeps its errors, and is retried", async (t) => {
  const { queue, worker } = scene(t);
  const starts: number[][] = [];
  worker(async (job) => {
    starts.push([job.attemptsMade, job.attemptsStarted]);
    if (starts.length < 3) throw new Error(`down ${starts.length}`);
    return { ok: true };
  });
  const { id = "" } = await queue.add("job", {}, { attempts: 2, backoff: 30 });
  await until(() => queue.getFailedCount());
  const [failed] = await queue.getFailed();
  assert.deepEqual([failed?.failedReason, failed?.attemptsMade], ["down 2", 2]);
  assert.deepEqual(
    failed?.stacktrace?.map((trace) => trace.split("\n")[0]),
    ["Error: down 1", "Error: down 2"],
  );
  await queue.retryJobs();
  await until(() => queue.getCompletedCount());
  assert.deepEqual((await queue.getJob(id))?.returnvalue, { ok: true });
  assert.deepEqual(starts, [
    [0, 1],
    [1, 2],
    [2, 3],
  ]);
});

test("a job that delays itself uses no attempt", async (t) => {
  const { queue, worker } = scene(t);
  const running = worker(async (job, token) => {
    if (job.attemptsStarted > 1) return job.attemptsMade;
    await job.moveToDelayed(Date.now() + 20, token);
    throw new DelayedError();
  });
  const completed = once(running, "completed");
  await queue.add("job", {});
  assert.equal((await completed)[1], 0);
});

test("every progress and log line arrives in order, also for a late reader", async (t) => {
  const { queue, worker, events } = scene(t);
  const live = await events();
  const seen: string[] = [];
  const ids: string[] = [];
  live.on("progress", ({ data }, id) => ids.push(id) && seen.push(`${data}`));
  worker(async (job) => {
    await Promise.all(numbers(40).map((n) => job.updateProgress(n)));
    await job.log("one");
    await job.log("é".repeat(600));
    return "sent";
  });
  const job = await queue.add("job", {});
  assert.equal(await job.waitUntilFinished(live), "sent");
  await until(() => seen.length === 40);
  assert.deepEqual(seen, numbers(40).map(String));
  assert.deepEqual(await queue.getJobLogs(`${job.id}`), {
    logs: ["one", "é".repeat(512)],
    count: 2,
  });
  assert.equal((await queue.getJob(`${job.id}`))?.progress, 39);
  assert.equal((await once(await events(ids[37]), "progress"))[0].data, 38);
  assert.equal((await once(await events("0-0"), "added"))[0].jobId, job.id);
});

test("a job takes reports from anybody, before and after its run", async (t) => {
  const { queue, worker } = scene(t);
  const job = await queue.add("job", {});
  await job.updateProgress({ step: 1 });
  assert.deepEqual(
    [(await queue.getWaiting())[0]?.progress, await job.log("before")],
    [{ step: 1 }, 1],
  );
  await once(
    worker(async () => {}),
    "completed",
  );
  await job.log("after");
  assert.deepEqual((await queue.getJobLogs(`${job.id}`)).logs, ["before", "after"]);
  await job.remove();
  await assert.rejects(job.log("gone"), /Missing key for job/);
});

test("removeOnComplete removes a job, or limits the queue", async (t) => {
  const { queue, worker } = scene(t);
  let completed = 0;
  worker(async () => {}).on("completed", () => completed++);
  await queue.addBulk([...bulk(2), ...bulk(3, { removeOnComplete: true })]);
  await until(() => completed === 5);
  assert.equal(await queue.getCompletedCount(), 2);
  await queue.addBulk(bulk(4, { removeOnComplete: 3 }));
  await until(async () => completed === 9 && (await queue.getCompletedCount()) === 3);
  assert.deepEqual(
    (await queue.getCompleted()).map((job) => job.data.n),
    [3, 2, 1],
  );
});

test("a result that is too large fails its job at once", async (t) => {
  const { queue, worker, errors } = scene(t);
  const failed = once(
    worker(async () => "x".repeat(70_000)),
    "error",
  );
  await queue.add("job", {}, { attempts: 5 });
  await failed;
  await until(() => queue.getFailedCount());
  const [job] = await queue.getFailed();
  assert.match(`${job?.failedReason}`, /over 64 KiB/);
  assert.deepEqual([job?.attemptsMade, errors.splice(0).length], [1, 1]);
});

test("a job whose workers end fails after maxStalledCount", async (t) => {
  const { queue, worker } = scene(t);
  await queue.add("job", {});
  for (const stalls of numbers(2)) {
    const manual = worker(null);
    assert.equal((await manual.getNextJob("token"))?.stalledCounter, stalls);
    await manual.close(true);
    await until(() => queue.getWaitingCount());
  }
  const [, error] = await once(
    worker(async () => {}),
    "failed",
  );
  assert.equal(error.message, "job stalled more than allowable limit");
});

test("only the holder of a job can answer", async (t) => {
  const { queue, worker } = scene(t);
  const added = await queue.add("job", {});
  await assert.rejects(added.moveToCompleted(1, "token"), /Missing lock/);
  const job = (await worker(null, { name: "ann" }).getNextJob("token")) as Job;
  assert.deepEqual(
    (await queue.getWorkers()).map(({ rawname }) => rawname?.split(":w:")[1]),
    ["ann"],
  );
  await assert.rejects(job.moveToCompleted(1, "other"), /Lock mismatch/);
  await assert.rejects(job.remove(), /locked by another worker/);
  await job.moveToCompleted(1, "token", false);
  assert.equal(await job.getState(), "completed");
});

test("a paused worker takes nothing, and a worker outlives its queue", async (t) => {
  const { queue, worker } = scene(t);
  const running = worker(async () => {});
  await once(running, "drained");
  await running.pause();
  await queue.add("job", {});
  await until(() => queue.getWaitingCount());
  await queue.obliterate({ force: true });
  await running.resume();
  await queue.add("job", {});
  await until(() => queue.getCompletedCount());
  assert.equal(await queue.count(), 0);
});

test("a parent runs after its children, with their results and failures", async (t) => {
  const [parents, children] = [scene(t, undefined, "shop"), scene(t, undefined, "shop")];
  const child = (jobId: string, opts = {}) => ({
    name: jobId,
    queueName: children.name,
    opts: { jobId, ...opts },
  });
  const { job } = await parents.flows().add({
    name: "parent",
    queueName: parents.name,
    children: [
      { ...child("a"), children: [child("b")] },
      child("ignored", { ignoreDependencyOnFailure: true }),
      child("dropped", { removeDependencyOnFailure: true }),
      child("removed", { removeOnFail: true }),
      child("late"),
    ],
  });
  assert.equal(await job.getState(), "waiting-children");
  children.worker(async ({ name, attemptsStarted }) => {
    if (name.length > 1 && !(name === "late" && isMended)) throw new Error(`${name} is down`);
    return name + attemptsStarted;
  });
  let isMended = false;
  const completed = once(
    parents.worker(async (parent) => [
      await parent.getChildrenValues(),
      await parent.getIgnoredChildrenFailures(),
    ]),
    "completed",
  );
  await until(
    async () =>
      (await children.queue.getJobState("late")) === "failed" &&
      (await children.queue.getJobCountByTypes("failed", "completed")) === 5 &&
      !(await children.queue.getJob("removed")),
  );
  assert.equal(await job.getState(), "waiting-children");
  isMended = true;
  await (await children.queue.getJob("late"))?.retry();
  const key = (id: string) => `shop:${children.name}:${id}`;
  assert.deepEqual((await completed)[1], [
    { [key("a")]: "a1", [key("late")]: "late2" },
    { [key("ignored")]: "ignored is down" },
  ]);
});

test("drain removes a parent with its last children, and keeps one that awaits others", async (t) => {
  const [{ queue, name, flows }, other] = [scene(t), scene(t)];
  const job = (queueName: string, children: FlowJob[] = []) => ({
    name: "job",
    queueName,
    children,
  });
  await flows().add(job(name, [job(name, [job(name)])]));
  const kept = await flows().add(job(name, [job(name), job(other.name)]));
  await until(async () => (await queue.getWaitingCount()) === 2);
  await queue.drain();
  assert.deepEqual([await queue.count(), await kept.job.getState()], [1, "waiting-children"]);
});

test("a child can fail its parent, and removing a parent removes its children", async (t) => {
  const { queue, name, flows, worker } = scene(t);
  const flow = (opts: object) => ({
    name: "parent",
    queueName: name,
    children: [{ name: "child", queueName: name, opts }],
  });
  const [failing, removed] = await flows().addBulk([
    flow({ failParentOnFailure: true }),
    flow({ delay: 3_600_000 }),
  ]);
  await until(() => queue.getDelayedCount());
  await removed?.job.remove();
  worker(() => Promise.reject(new Error("down")));
  await until(() => failing?.job.isFailed());
  assert.deepEqual([await queue.count(), await queue.getFailedCount()], [0, 2]);
});

test("a backlog that comes while a job computes fills all slots", async (t) => {
  const { queue, worker } = scene(t);
  let [running, most] = [0, 0];
  const run = async ({ data }: Job) => {
    most = Math.max(most, ++running);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, data.ms ?? 0);
  };
  await worker(run, { concurrency: 20 })
    .on("completed", () => running--)
    .waitUntilReady();
  // Three slots find one job, so the worker's loop waits while that job's slot goes on pulling.
  const computing = (ms: number, delay = 0) => ({ name: "job", data: { ms }, opts: { delay } });
  const first = [computing(0), computing(0), computing(300), computing(500, 200)];
  await queue.addBulk([...first, ...bulk(100, { delay: 600 })]);
  await until(async () => (await queue.getCompletedCount()) === 104);
  assert.ok(most >= 15, `at most ${most} jobs were active at once`);
});
