import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type Job, WaitingChildrenError } from "bullmq";
import { bulk, scene, until } from "./scene.mts";

const parentOf = (job: Job) => ({ id: `${job.id}`, queue: job.queueQualifiedName });

test("a step job adds children in another queue, waits, and reads their results", async (t) => {
  const [parents, children] = [scene(t, undefined, "shop"), scene(t)];
  const events = await parents.events();
  const seen: string[] = [];
  events.on("waiting-children", () => seen.push("waiting-children"));
  events.on("waiting", ({ prev }) => seen.push(`waiting after ${prev}`));
  const job = await parents.queue.add("parent", {});
  parents.worker(async (parent, token) => {
    if (parent.attemptsStarted === 1) {
      await children.queue.addBulk(bulk(1_500, { parent: parentOf(parent) }));
    }
    if (await parent.moveToWaitingChildren(`${token}`)) throw new WaitingChildrenError();
    return Object.values<number>(await parent.getChildrenValues()).reduce((a, b) => a + b);
  });
  await until(() => job.isWaitingChildren());
  assert.equal(await children.queue.getWaitingCount(), 1_500);
  children.worker(async ({ data }) => data.n, { concurrency: 100 });
  assert.equal(await job.waitUntilFinished(events), (1_499 * 1_500) / 2);
  await until(() => seen.length === 3);
  assert.deepEqual(seen.slice(1), ["waiting-children", "waiting after waiting-children"]);
});

test("a parent keeps its lease when its children do not allow its answer", async (t) => {
  const [parents, children] = [scene(t), scene(t)];
  const [ofParents, ofChildren] = [parents.worker(null), children.worker(null)];
  await parents.queue.add("parent", {});
  const parent = await ofParents.getNextJob("p");
  assert.equal(await parent.moveToWaitingChildren("p"), false);
  const opts = { parent: parentOf(parent), failParentOnFailure: true };
  await children.queue.add("child", {}, opts);
  await assert.rejects(parent.moveToCompleted(1, "p"), /has pending dependencies/);
  const other = { id: "other", queue: children.queue.qualifiedName };
  assert.equal(await parent.moveToWaitingChildren("p", { child: other }), false);
  await (await ofChildren.getNextJob("c")).moveToFailed(new Error("down"), "c");
  const unrecoverable = { name: "UnrecoverableError", message: /at least one failed child/ };
  await assert.rejects(parent.moveToCompleted(1, "p"), unrecoverable);
  await assert.rejects(parent.moveToWaitingChildren("p"), unrecoverable);
  assert.equal(await parent.getState(), "active");
  await parent.moveToFailed(new Error("given up"), "p");
});

test("a step that is repeated after its worker is lost adds no named child twice", async (t) => {
  const [parents, children] = [scene(t), scene(t)];
  const step = async (parent: Job) => {
    for (const jobId of ["a", "b"]) {
      await children.queue.add("child", {}, { jobId, parent: parentOf(parent) });
    }
  };
  await parents.queue.add("parent", {});
  const [lost, ofChildren] = [parents.worker(null), children.worker(null)];
  await step(await lost.getNextJob("p"));
  await (await ofChildren.getNextJob("c")).moveToCompleted("A", "c", false);
  await lost.close(true);
  const completed = once(
    parents.worker(async (parent, token) => {
      await step(parent);
      if (await parent.moveToWaitingChildren(`${token}`)) throw new WaitingChildrenError();
      return parent.getChildrenValues();
    }),
    "completed",
  );
  await until(() => parents.queue.getWaitingChildrenCount());
  await (await ofChildren.getNextJob("c")).moveToCompleted("B", "c", false);
  const values = { [`bull:${children.name}:a`]: "A", [`bull:${children.name}:b`]: "B" };
  assert.deepEqual([(await completed)[1], await children.queue.count()], [values, 0]);
});

test("a job joins a parent by its id, leaves it, and is not taken from another", async (t) => {
  const { queue, name, flows } = scene(t);
  const flow = (jobId: string) => ({
    name: "parent",
    queueName: name,
    opts: { jobId },
    children: [{ name: "child", queueName: name, opts: { jobId: "child" } }],
  });
  await queue.add("child", { first: true }, { jobId: "child" });
  const { job } = await flows().add(flow("first"));
  const child = (await queue.getJob("child")) as Job;
  assert.deepEqual([child.data, child.parent?.id], [{ first: true }, "first"]);
  await assert.rejects(flows().add(flow("second")), /the child of another parent/);
  await assert.rejects(queue.add("x", {}, { parent: { id: "no", queue: `bull:${name}` } }), {
    code: -5,
  });
  assert.equal(await child.removeChildDependency(), true);
  assert.deepEqual([await job.getState(), await queue.count()], ["waiting", 2]);
  assert.equal((await queue.getJob("child"))?.parentKey, undefined);
});
