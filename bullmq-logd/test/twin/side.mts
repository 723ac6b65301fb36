import type { FlowJob, Job, JobState } from "bullmq";
import type { Step } from "./steps.mts";
import { classesOf, labelOf, type System } from "./systems.mts";

/** Jobs of these states are compared in the order in which they will start. */
const ORDERED: JobState[] = ["waiting", "prioritized", "delayed"];
const UNORDERED: JobState[] = ["active", "waiting-children", "completed", "failed"];

export interface Seen {
  label: string;
  state: JobState;
  priority: number;
}

type Methods = Record<string, (...args: unknown[]) => Promise<unknown>>;

/** The queue in one system, as an application sees and changes it. */
export class Side {
  readonly queue;
  private readonly flows;
  /** By label, as of the last `look`. */
  readonly jobs = new Map<string, Job>();

  constructor(system: System, name: string) {
    const { Queue, FlowProducer, connection } = classesOf(system);
    this.queue = new Queue(name, { connection });
    this.flows = new FlowProducer({ connection });
  }

  async look(): Promise<Seen[]> {
    this.jobs.clear();
    const states = [...ORDERED, ...UNORDERED].map(async (state) => {
      const jobs = (await this.queue.getJobs([state], 0, -1, true)).filter(Boolean);
      if (UNORDERED.includes(state)) jobs.sort((a, b) => labelOf(a).localeCompare(labelOf(b)));
      return jobs.map((job) => {
        this.jobs.set(labelOf(job), job);
        const { data, priority, attemptsMade } = job;
        const result = state === "completed" ? job.returnvalue : undefined;
        // The reason of a parent names an id, which the systems choose differently.
        const reason =
          state === "failed"
            ? job.failedReason?.replace(/bull:\S+|(?<=^Job |complete job )\S+/, "ID")
            : undefined;
        return { label: labelOf(job), state, data, priority, attemptsMade, result, reason };
      });
    });
    return (await Promise.all(states)).flat();
  }

  /** Returns what both systems must agree on. */
  async perform(step: Step): Promise<unknown> {
    const { queue } = this;
    switch (step.do) {
      case "add":
        return this.add(step);
      case "flow":
        return void (await this.flows.add(this.placed(step.flow)));
      case "queue": {
        const value = await (queue as unknown as Methods)[step.method]?.(...step.args);
        if (step.method === "clean") return (value as string[]).map(this.labelOfId).sort();
        return step.method === "upsertJobScheduler" ? (value as Job | undefined)?.id : value;
      }
      case "job":
        return (this.jobs.get(step.job) as unknown as Methods)[step.method]?.(...step.args);
      default:
        throw new Error(`${step.do} is a step of a worker`);
    }
  }

  async close(): Promise<void> {
    await this.queue.obliterate({ force: true });
    await Promise.all([this.queue.close(), this.flows.close()]);
  }

  /** For each job, the older one whose id it has got. */
  private async add({ jobs, isBulk, parent }: Step & { do: "add" }): Promise<unknown> {
    const { queue } = this;
    const id = parent && this.jobs.get(parent)?.id;
    const more = id ? { parent: { id, queue: queue.qualifiedName } } : {};
    const copies = structuredClone(jobs);
    const added = isBulk
      ? await queue.addBulk(copies)
      : await Promise.all(copies.map((j) => queue.add(j.name, j.data, { ...j.opts, ...more })));
    return added.map((job) => this.labelOfId(`${job.id}`));
  }

  private readonly labelOfId = (id: string): string =>
    [...this.jobs].find(([, job]) => job.id === id)?.[0] ?? "new";

  private placed({ children, ...job }: Omit<FlowJob, "queueName">): FlowJob {
    const below = children?.map((child) => this.placed(child));
    return { ...structuredClone(job), queueName: this.queue.name, children: below } as FlowJob;
  }
}
