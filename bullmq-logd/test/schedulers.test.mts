import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { Job, JobsOptions, RepeatOptions } from "bullmq";
import { numbers, Queue, scene, until } from "./scene.mts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const YEAR = new Date().getUTCFullYear() + 2;

type AnyQueue = ReturnType<typeof scene>["queue"];

const timeOf = (job?: { id?: string }) => Number(/\d+$/.exec(`${job?.id}`)?.[0]);
const pending = async (queue: AnyQueue) =>
  (await queue.getJobs(["waiting", "prioritized", "delayed"])).map((job) => job.id);

/** A schedule that the node ticks. Earlier releases stored `upsertJobScheduler` like this. */
const ticking = (queue: AnyQueue, key: string, repeat: RepeatOptions) =>
  queue.add(key, {}, { repeat: { ...repeat, key } } as JobsOptions);

test("a scheduler has one pending job, however many of its times pass", async (t) => {
  const { queue, worker } = scene(t);
  const first = await queue.upsertJobScheduler("s", { every: 5, limit: 3 }, { data: { n: 1 } });
  await until(() => Date.now() > timeOf(first) + 100);
  assert.deepEqual(await pending(queue), [first.id]);

  const runs: Job[] = [];
  worker(async (job) => runs.push(job));
  await until(async () => (await queue.getCompletedCount()) === 3);
  const seen = runs.map((job) => [job.repeatJobKey, job.data.n, timeOf(job) % 5]);
  assert.deepEqual(seen, Array(3).fill(["s", 1, timeOf(first) % 5]));
  const scheduler = await queue.getJobScheduler("s");
  assert.deepEqual(
    [scheduler?.iterationCount, scheduler?.next, await pending(queue)],
    [3, timeOf(runs[2]), []],
  );
});

test("an interval keeps the phase of its start date or offset", async (t) => {
  const { queue, worker } = scene(t);
  const startDate = Date.UTC(YEAR, 2, 5, 9);
  const weekly = await queue.upsertJobScheduler("weekly", { every: 7 * DAY, startDate });
  const shifted = await queue.upsertJobScheduler("shifted", { every: 900 * DAY, offset: HOUR });
  assert.deepEqual([timeOf(weekly), timeOf(shifted) % (900 * DAY)], [startDate, HOUR]);
  await weekly.promote();
  await worker(null).getNextJob("token");
  assert.equal((await queue.getJobScheduler("weekly"))?.next, startDate + 7 * DAY);
});

test("BullMQ computes the times of a pattern, also over clock changes", async (t) => {
  const { queue, worker } = scene(t);
  const manual = worker(null);
  for (const month of [2, 9]) {
    const lastSunday = 31 - new Date(Date.UTC(YEAR, month, 31)).getUTCDay();
    const startDate = Date.UTC(YEAR, month, lastSunday - 1, 12);
    await queue.upsertJobScheduler("s", {
      pattern: "0 30 2 * * *",
      tz: "Europe/Berlin",
      startDate,
    });
    for (const day of numbers(2)) {
      await queue.promoteJobs();
      const job = await manual.getNextJob("token");
      assert.equal(Math.floor((timeOf(job) - startDate) / DAY), day);
    }
  }
});

test("processes that upsert at once leave one pending job", async (t) => {
  const { queue, name } = scene(t);
  // Objects with different options share nothing, as in separate processes.
  const others = numbers(8).map((n) => new Queue(name, { connection: { timeoutMs: 50_000 + n } }));
  t.after(() => Promise.all(others.map((each) => each.close())));
  for (const step of [0, HOUR]) {
    await Promise.all(others.map((q, n) => q.upsertJobScheduler("s", { every: DAY + n * step })));
    const scheduler = await queue.getJobScheduler("s");
    assert.deepEqual(await pending(queue), [`repeat:s:${scheduler?.next}`]);
  }
});

test("only removeJobScheduler removes the pending job", async (t) => {
  const { queue } = scene(t);
  const due = await queue.upsertJobScheduler("due", { every: DAY });
  const later = await queue.upsertJobScheduler("later", { every: DAY, startDate: `${YEAR}` });
  await queue.add("other", {});
  await queue.drain(true);
  for (const state of ["wait", "delayed"] as const) await queue.clean(0, 0, state);
  await assert.rejects(later.remove(), /belongs to a job scheduler/);
  assert.deepEqual(await pending(queue), [due.id, later.id]);
  for (const key of ["due", "later"]) await queue.removeJobScheduler(key);
  assert.deepEqual(await pending(queue), [due.id]);
  await due.remove();
});

test("workers that end before or after they add the next job leave exactly one", async (t) => {
  const { queue, worker } = scene(t);
  const first = await queue.upsertJobScheduler("s", { every: DAY });
  const next = `repeat:s:${timeOf(first) + DAY}`;
  for (const addsNext of [false, true, true]) {
    const doomed = worker(null);
    await (addsNext ? doomed.getNextJob("token") : doomed.getBackend().moveToActive("token"));
    await doomed.close(true);
    await until(() => queue.getWaitingCount());
    assert.deepEqual(await pending(queue), addsNext ? [first.id, next] : [first.id]);
  }
  // Its stalls have no limit while its scheduler exists.
  await queue.removeJobScheduler("s");
  const [, error] = await once(
    worker(async () => {}),
    "failed",
  );
  assert.match(error.message, /stalled more than allowable/);
});

test("a worker goes on with schedulers whose job has ended without a next one", async (t) => {
  const { queue, worker } = scene(t);
  const pattern = { pattern: "0 0 1 1 *", tz: "UTC", startDate: Date.UTC(YEAR, 5) };
  await queue.upsertJobScheduler("yearly", pattern);
  await queue.upsertJobScheduler("spent", { every: DAY, limit: 1 });
  const daily = await queue.upsertJobScheduler("daily", { every: DAY });
  await queue.promoteJobs();
  // As a worker in Python runs them, or one of an earlier release.
  const unaware = worker(null).getBackend();
  for (const _ of numbers(3)) {
    const [job] = await unaware.moveToActive("token");
    await unaware.moveToCompleted(job ?? {}, null, true, "token", false);
  }
  worker(async () => {}, { stalledInterval: 20 });
  await until(async () => (await pending(queue)).length >= 2);
  assert.deepEqual((await pending(queue)).sort(), [
    `repeat:daily:${timeOf(daily) + DAY}`,
    `repeat:yearly:${Date.UTC(YEAR + 2, 0)}`,
  ]);
  assert.equal(await queue.getJobSchedulersCount(), 3);
});

test("an upsert takes over a ticking schedule at its next tick", async (t) => {
  const { queue, worker } = scene(t);
  const every = 3650 * DAY;
  await ticking(queue, "rare", { every });
  const tick = (await queue.getJobScheduler("rare"))?.next;
  assert.equal(timeOf(await queue.upsertJobScheduler("rare", { every })), tick);
  assert.deepEqual(await queue.getJobCounts("waiting", "delayed"), { waiting: 1, delayed: 1 });

  const ticks: number[] = [];
  worker(async (job) => job.repeatJobKey === "often" && ticks.push(timeOf(job)));
  const often = { pattern: "* * * * * *", tz: "UTC" };
  await ticking(queue, "often", often);
  await until(() => ticks.length);
  const taken = timeOf(await queue.upsertJobScheduler("often", often));
  await until(() => ticks.includes(taken));
  const gapless = numbers(ticks.indexOf(taken) + 1).map((n) => (ticks[0] ?? 0) + 1_000 * n);
  assert.deepEqual(ticks.slice(0, gapless.length), gapless);
});

test("a job whose next time cannot be computed stalls, and runs later", async (t) => {
  const { queue, worker, errors } = scene(t);
  await queue.upsertJobScheduler("s", { pattern: "0 0 1 1 *", immediately: true });
  const next = Date.UTC(YEAR, 1, 2);
  const repeatStrategy = () => (errors.length ? next : assert.fail("no calendar"));
  const options = { settings: { repeatStrategy }, lockDuration: 200, stalledInterval: 20 };
  const running = worker(async () => {}, options);
  await new Promise((resolve) => running.once("completed", resolve));
  assert.match(`${errors.splice(0)}`, /no calendar/);
  assert.deepEqual(await pending(queue), [`repeat:s:${next}`]);
});

test("an upsert brings back the time of a job that was promoted", async (t) => {
  const { queue, worker } = scene(t);
  const repeat = { pattern: "0 0 1 1 *", startDate: Date.UTC(YEAR, 5) };
  const first = await queue.upsertJobScheduler("s", repeat);
  await first.promote();
  const running = await worker(null).getNextJob("token");
  assert.equal((await queue.upsertJobScheduler("s", repeat)).id, `${first.id}.2`);
  await running?.moveToCompleted(null, "token", false);
  await queue.upsertJobScheduler("s", repeat);
  assert.deepEqual(await pending(queue), [first.id]);
});

test("an unusable interval is refused by its name", async (t) => {
  const { queue } = scene(t);
  await assert.rejects(queue.upsertJobScheduler("s", { every: -5 }), /option every of job sch/);
  await assert.rejects(queue.upsertJobScheduler("s", { every: 5, startDate: "soon" }), /startDate/);
  assert.equal(await queue.getJobSchedulersCount(), 0);
});
