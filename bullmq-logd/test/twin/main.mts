// node main.mts STEPS WITHOUT SEED...: gives Redis and logd the same steps, and compares after each.
//
// Prints one line of JSON for each seed. tests/integration/bullmq/twin.py starts the servers.

import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { Worker } from "bullmq";
import { Redis } from "ioredis";
import { type Seen, Side } from "./side.mts";
import { Generator, type Holder, type Step } from "./steps.mts";
import { type Outcome, outcomeOf, REDIS, SYSTEMS, type System } from "./systems.mts";
import { ChildWorkers, LocalWorkers } from "./workers.mts";

/** Seeds that run at once, because each kill waits 5 s for logd. */
const LANES = 4;
/** For what logd does after a call has returned. */
const PATIENCE_MS = 15_000;

const lines = (jobs: Seen[]) => jobs.map((job) => JSON.stringify(job));

/** One seed's queue in both systems. */
class Twins {
  private readonly name = randomUUID();
  private readonly sides = {
    redis: new Side("redis", this.name),
    logd: new Side("logd", this.name),
  };
  private readonly local = new LocalWorkers();
  private child?: ChildWorkers;
  private readonly holders = new Map<string, Holder>();
  private jobs: Seen[] = [];
  private hasParents = false;

  get view() {
    const states = new Map(this.jobs.map(({ label, state }) => [label, state]));
    const ranked = new Set(this.jobs.filter((job) => job.priority).map((job) => job.label));
    return { states, ranked, holders: this.holders };
  }

  /** Returns how the systems differ after the step. */
  async differenceAfter(step: Step): Promise<object | undefined> {
    if (step.do === "kill") await this.kill();
    else {
      const [redis, logd] = [await this.perform("redis", step), await this.perform("logd", step)];
      // The texts of errors have ids in them, so only the fact of an error is compared.
      const [wanted, found] = [redis, logd].map((of) => JSON.stringify([of.value, !of.error]));
      if (wanted !== found) return { redis, logd };
      const taken = (redis.value as { label?: string } | undefined)?.label;
      if (step.do === "take" && taken) this.holders.set(taken, step.by);
      if (step.do === "end") this.holders.delete(step.job);
    }
    this.hasParents ||= step.do === "flow" || "parent" in step;
    return this.differenceOfJobs(step.do === "kill" || this.hasParents);
  }

  async close(): Promise<void> {
    await Promise.all([this.child?.kill(), this.local.close()]);
    await Promise.all(SYSTEMS.map((system) => this.sides[system].close()));
  }

  private perform(system: System, step: Step): Promise<Outcome> {
    if (step.do !== "take" && step.do !== "end") {
      return outcomeOf(() => this.sides[system].perform(step));
    }
    if (step.by === "child") this.child ??= new ChildWorkers();
    const workers = (step.by === "child" && this.child) || this.local;
    const more = step.do === "end" ? { label: step.job, ending: step.ending } : {};
    return workers.obey({ system, queue: this.name, ...more });
  }

  /** logd tells a parent of its child's end, and ends a dead worker's lease, a moment later. */
  private async differenceOfJobs(mayLag: boolean): Promise<object | undefined> {
    this.jobs = await this.sides.redis.look();
    const redis = lines(this.jobs);
    for (const deadline = Date.now() + PATIENCE_MS; ; await setTimeout(250)) {
      const logd = lines(await this.sides.logd.look());
      if (redis.join() === logd.join()) return undefined;
      if (!mayLag || Date.now() > deadline) return { redis, logd };
    }
  }

  /** On Redis, deleting two keys stands for the time after which they expire. */
  private async kill(): Promise<void> {
    await this.child?.kill();
    this.child = undefined;
    const { queue, jobs } = this.sides.redis;
    const client = new Redis(REDIS);
    for (const [label, holder] of this.holders) {
      if (holder !== "child") continue;
      this.holders.delete(label);
      await client.del(queue.toKey(`${jobs.get(label)?.id}:lock`));
    }
    const checker = new Worker(this.name, null, { connection: REDIS, autorun: false });
    // The first check marks a job, and the second returns it.
    for (let checks = 0; checks < 2; checks++) {
      await client.del(queue.toKey("stalled-check"));
      await checker.getBackend().moveStalledJobsToWait();
    }
    await Promise.all([checker.close(), client.quit()]);
  }
}

async function run(seed: number, count: number, without: string[]): Promise<object> {
  const [generator, twins] = [new Generator(seed, without), new Twins()];
  const steps: Step[] = [];
  let difference: object | undefined;
  while (steps.length < count && !difference) {
    const step = generator.next(twins.view);
    steps.push(step);
    difference = await twins.differenceAfter(step).catch((error) => ({ error: error.stack }));
  }
  await twins.close();
  return { seed, features: generator.features, steps, difference };
}

const [count, without = "", ...seeds] = process.argv.slice(2);
const lanes = Array.from({ length: LANES }, async () => {
  for (let seed = seeds.shift(); seed; seed = seeds.shift()) {
    console.log(JSON.stringify(await run(Number(seed), Number(count), without.split(","))));
  }
});
await Promise.all(lanes);
