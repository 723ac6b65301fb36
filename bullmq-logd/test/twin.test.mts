import assert from "node:assert/strict";
import { test } from "node:test";
import { numbers } from "./scene.mts";
import { Generator, type View } from "./twin/steps.mts";

const view: View = {
  states: new Map([
    ["a", "waiting"],
    ["b", "delayed"],
    ["c", "failed"],
    ["d", "active"],
  ]),
  ranked: new Set(),
  holders: new Map([["d", "child"]]),
};

function stepsOf(seed: number) {
  const generator = new Generator(seed, []);
  return numbers(60).map(() => generator.next(view));
}

test("a seed of the comparison with Redis repeats, and ten seeds make every call", () => {
  assert.deepEqual(stepsOf(1), stepsOf(1));
  const steps = numbers(10).flatMap(stepsOf);
  const calls = new Set(steps.map((step) => ("method" in step ? step.method : step.do)));
  const wanted = `add changeDelay changePriority clean drain end flow kill pause promote remove
    removeJobScheduler resume retry take updateData upsertJobScheduler`;
  assert.deepEqual([...calls].sort(), wanted.split(/\s+/));
});
