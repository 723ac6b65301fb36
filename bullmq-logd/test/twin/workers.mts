// Workers that take a job, and end it, only when a step says so.

import { fork } from "node:child_process";
import { once } from "node:events";
import { DelayedError, type Job, UnrecoverableError, WaitingChildrenError } from "bullmq";
import type { Ending } from "./steps.mts";
import { classesOf, labelOf, type Outcome, outcomeOf, type System } from "./systems.mts";

/** No lock runs out by itself. */
const LOCK_MS = 3_600_000;

/** Without an `ending`, the worker takes its next job. */
export interface Order {
  system: System;
  queue: string;
  label?: string;
  ending?: Ending;
}

async function end(job: Job, token: string, ending: Ending): Promise<unknown> {
  switch (ending.kind) {
    case "return":
      return ending.value;
    case "throw":
      throw new Error(ending.message);
    case "unrecoverable":
      throw new UnrecoverableError(ending.message);
    case "delay":
      await job.moveToDelayed(Date.now() + ending.delay, token);
      throw new DelayedError();
    case "children":
      if (await job.moveToWaitingChildren(token)) throw new WaitingChildrenError();
      return "no child is awaited";
  }
}

/** One of BullMQ's workers, without the loop in which it asks for jobs. */
class SteppedWorker {
  private readonly worker;
  private readonly runs = new Map<string, (ending: Ending) => Promise<unknown>>();
  private started = (_job: Job, _end: (ending: Ending) => void) => {};
  private readonly errors: string[] = [];
  private tokens = 0;

  constructor({ system, queue }: Order) {
    const { Worker, connection } = classesOf(system);
    const processor = async (job: Job, token = "") =>
      end(job, token, await new Promise((resolve) => this.started(job, resolve)));
    const options = { connection, autorun: false, skipStalledCheck: true, lockDuration: LOCK_MS };
    this.worker = new Worker(queue, processor, options);
    this.worker.on("error", (error) => this.errors.push(error.message));
  }

  /** What the processor sees of the job. BullMQ fails some jobs without running it. */
  async take(): Promise<unknown> {
    const token = `${process.pid}:${++this.tokens}`;
    const next = await this.worker.getNextJob(token, { block: false });
    if (!next) return "none";
    return new Promise((resolve, reject) => {
      this.started = (job, end) => {
        this.runs.set(labelOf(job), (ending) => {
          end(ending);
          return run;
        });
        const { data, attemptsMade, attemptsStarted } = job;
        resolve({ label: labelOf(job), data, attemptsMade, attemptsStarted });
      };
      const run = this.worker.processJob(next, token, () => false);
      run.then(() => resolve({ skipped: labelOf(next) }), reject);
    });
  }

  async end(label: string, ending: Ending): Promise<unknown> {
    await this.runs.get(label)?.(ending);
    return { errors: this.errors.splice(0).length };
  }

  close(): Promise<void> {
    return this.worker.close(true);
  }
}

/** The workers of this process. */
export class LocalWorkers {
  private readonly workers = new Map<string, SteppedWorker>();

  obey(order: Order): Promise<Outcome> {
    const key = `${order.system} ${order.queue}`;
    const worker = this.workers.get(key) ?? new SteppedWorker(order);
    this.workers.set(key, worker);
    const { label = "", ending } = order;
    return outcomeOf(() => (ending ? worker.end(label, ending) : worker.take()));
  }

  async close(): Promise<void> {
    await Promise.all([...this.workers.values()].map((worker) => worker.close()));
  }
}

/** The workers of a child process. It serves both systems, so one signal kills for both. */
export class ChildWorkers {
  private readonly child = fork(import.meta.filename);
  private readonly exit = once(this.child, "exit");

  async obey(order: Order): Promise<Outcome> {
    this.child.send(order);
    const ended = this.exit.then(() => [{ error: `the worker has ended on ${order.system}` }]);
    return (await Promise.race([once(this.child, "message"), ended]))[0];
  }

  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.exit;
  }
}

if (process.argv[1] === import.meta.filename) {
  const workers = new LocalWorkers();
  process.on("message", async (order: Order) => process.send?.(await workers.obey(order)));
  process.on("disconnect", () => process.exit());
}
