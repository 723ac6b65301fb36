import assert from "node:assert/strict";
import { test } from "node:test";
import { Alarms } from "../dist/timing.js";
import { bulk, scene, until } from "./scene.mts";

test("lone adds and bulks that are not awaited keep their order, and get their own ids", async (t) => {
  const { queue } = scene(t);
  // The second bulk ends in the batch after its first, which the last add shares.
  const added = await Promise.all([
    queue.addBulk(bulk(2)),
    queue.add("job", { n: "a" }),
    queue.add("job", { n: "b" }, { jobId: "b" }),
    queue.addBulk(bulk(10_001)),
    queue.add("job", { n: "c" }),
  ]);
  const ids = added.flat().map((job) => `${job.id}`);
  assert.deepEqual(ids.slice(0, 5), ["0-0", "0-1", "0-2", "b", "0-4"]);
  // The queue's own records may lie between two batches.
  const offsets = ids.slice(4).map((id) => Number(id.slice(2)));
  assert.ok(offsets.every((offset, at) => offset > (offsets[at - 1] ?? 3)));
  assert.equal((await queue.getJob(`${ids.at(-2)}`))?.data.n, 10_000);
  assert.equal((await queue.getJob(`${ids.at(-1)}`))?.data.n, "c");
});

test("alarms ring once, whatever the order of their times, unless they are cleared", async () => {
  const alarms = new Alarms();
  const rung: string[] = [];
  const ringer = (name: string) => () => void rung.push(name);
  const cleared = ringer("cleared");
  const again = () => {
    if (rung.push("again") === 1) alarms.set(again, 1);
    else alarms.set(ringer("last"), 30);
  };
  // The process ends although this one stays set.
  alarms.set(ringer("never"), 3_600_000);
  alarms.set(cleared, 1);
  alarms.set(again, 20);
  alarms.clear(cleared);
  await until(() => rung.includes("last"));
  assert.deepEqual(rung, ["again", "again", "last"]);
});
