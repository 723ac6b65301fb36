// The generator. A step follows from the seed and from the jobs that Redis has at that moment.
//
// It avoids three differences that docs/migrating/bullmq.md lists:
// - logd refuses `changePriority` for a job that is neither waiting nor delayed.
// - A killed worker's job keeps its place on logd, and goes to the head on Redis. So no worker is
//   killed while its job has a priority, or while a released parent is at the head.
// - `drain` means to keep a scheduler's waiting job, but Redis trims it off its list.

import { createHash } from "node:crypto";
import type { FlowJob, JobState, JobsOptions } from "bullmq";

/** A seed uses about half of these, so that rare combinations are not drowned by the rest. */
export const FEATURES = [
  ...["jobId", "delay", "priority", "attempts", "removeOn", "deduplication", "updateData"],
  ...["retry", "remove", "clean", "drain", "pause", "flows", "children", "schedulers", "kill"],
];

const HOUR_MS = 3_600_000;
/** `getJobs` of logd has each job's history up to 50 jobs. */
const JOBS_MAX = 12;

export type Ending =
  | { kind: "return"; value: number }
  | { kind: "throw" | "unrecoverable"; message: string }
  | { kind: "delay"; delay: number }
  | { kind: "children" };

export interface NewJob {
  name: string;
  data: object;
  opts: JobsOptions;
}

export type Holder = "local" | "child";

/** `job` and `parent` are labels. `queue` and `job` steps name a method of BullMQ's class. */
export type Step =
  | { do: "add"; jobs: NewJob[]; isBulk?: boolean; parent?: string }
  | { do: "flow"; flow: Omit<FlowJob, "queueName"> }
  | { do: "queue"; method: string; args: unknown[] }
  | { do: "job"; job: string; method: string; args: unknown[] }
  | { do: "take"; by: Holder }
  | { do: "end"; by: Holder; job: string; ending: Ending }
  | { do: "kill" };

/** What the generator knows of the queue. */
export interface View {
  states: Map<string, JobState>;
  holders: Map<string, Holder>;
  /** The jobs that have a priority. */
  ranked: Set<string>;
}

type Choice = [weight: number, feature: string, make: () => Step | undefined];

export class Generator {
  readonly features: string[];
  private readonly seed: number;
  private readonly parents = new Set<string>();
  private draws = 0;
  private count = 0;

  constructor(seed: number, without: string[]) {
    this.seed = seed;
    this.features = FEATURES.filter((each) => this.below(2) && !without.includes(each));
  }

  next(view: View): Step {
    const all = [...this.adding(view), ...this.working(view), ...this.changing(view)];
    const open = all.filter(([, feature]) => !feature || this.features.includes(feature));
    const makers = open.flatMap(([weight, , make]) => Array<typeof make>(weight).fill(make));
    for (;;) {
      const step = this.pick(makers)();
      if (step) return step;
    }
  }

  private below(bound: number): number {
    const digest = createHash("sha256")
      .update(`${this.seed} ${this.draws++}`)
      .digest();
    return digest.readUInt32BE() % bound;
  }

  private pick<T>(among: readonly T[]): T {
    return among[this.below(among.length || 1)] as T;
  }

  /** True for one draw in three, if the seed has the feature. */
  private uses(feature: string): boolean {
    return this.features.includes(feature) && !this.below(3);
  }

  /** Hours long, so that no job becomes due, and seconds apart, so that their order is fixed. */
  private delay(): number {
    return (1 + this.below(5)) * 24 * HOUR_MS + ++this.count * 600_000;
  }

  private job(isInFlow = false): NewJob {
    const opts: JobsOptions = {};
    if (!isInFlow && this.uses("jobId")) opts.jobId = `id${this.below(3)}`;
    if (this.uses("delay")) opts.delay = this.delay();
    if (this.uses("priority")) opts.priority = 1 + this.below(3);
    if (this.uses("attempts")) opts.attempts = 2 + this.below(2);
    if (opts.attempts && this.uses("delay")) opts.backoff = this.delay();
    if (this.uses("removeOn")) opts.removeOnComplete = this.pick([true, 1, 2]);
    if (this.uses("removeOn")) opts.removeOnFail = this.pick([true, 1, 2]);
    if (!isInFlow && this.uses("deduplication")) {
      const debounce = { ttl: HOUR_MS, extend: true, replace: true };
      const mode = this.pick([{}, { ttl: HOUR_MS }, debounce, { keepLastIfActive: true }]);
      opts.deduplication = { id: `key${this.below(2)}`, ...mode };
    }
    return { name: `j${++this.count}`, data: { n: this.count }, opts };
  }

  private child(): NewJob {
    const job = this.job(true);
    const policy = this.pick([
      "",
      "failParentOnFailure",
      "ignoreDependencyOnFailure",
      "removeDependencyOnFailure",
      "continueParentOnFailure",
    ]);
    return policy ? { ...job, opts: { ...job.opts, [policy]: true } } : job;
  }

  private family(job: NewJob, depth: number): Omit<FlowJob, "queueName"> {
    if (depth) this.parents.add(job.name);
    const children = Array.from({ length: depth && 1 + this.below(2) }, () =>
      this.family(this.child(), this.below(depth)),
    );
    return depth ? { ...job, children: children as FlowJob[] } : job;
  }

  private adding({ states, holders }: View): Choice[] {
    if (states.size >= JOBS_MAX) return [];
    const addChild = (): Step | undefined => {
      const parent = this.pick([...holders.keys()]);
      this.parents.add(parent);
      return parent ? { do: "add", jobs: [this.child()], parent } : undefined;
    };
    const upsert = (): Step => {
      // The tick is months away, so no run meets it by chance. It is yearly, so that a few
      // promotions stay within logd's longest delay.
      const month = 1 + ((new Date().getUTCMonth() + 6) % 12);
      const repeat = { pattern: `${++this.count % 60} 0 1 ${month} *`, tz: "UTC" };
      const args = [`s${this.below(2)}`, repeat, { data: { n: this.count } }];
      return { do: "queue", method: "upsertJobScheduler", args };
    };
    return [
      [8, "", () => ({ do: "add", jobs: [this.job()] })],
      [2, "", () => ({ do: "add", jobs: [this.job(), this.job(), this.job()], isBulk: true })],
      [3, "flows", () => ({ do: "flow", flow: this.family(this.job(true), 1 + this.below(2)) })],
      [5, "children", addChild],
      [2, "schedulers", upsert],
    ];
  }

  private ending(): Ending {
    if (this.uses("children")) return { kind: "children" };
    if (this.uses("delay") && this.below(2)) return { kind: "delay", delay: this.delay() };
    const kind = this.pick(["return", "return", "throw", "throw", "unrecoverable"] as const);
    const number = ++this.count;
    return kind === "return" ? { kind, value: number } : { kind, message: `e${number}` };
  }

  private working({ states, holders, ranked }: View): Choice[] {
    // Redis returns several stalled jobs in the order of a set, so the child holds one at most.
    const [held] = [...holders].find(([, by]) => by === "child") ?? [];
    const [head = ""] = states.keys();
    const takeOrKill = (): Step | undefined => {
      if (!held) return { do: "take", by: "child" };
      const isOvertaken = this.parents.has(head) && states.get(head) === "waiting";
      return ranked.has(held) || isOvertaken ? undefined : { do: "kill" };
    };
    const end = (): Step | undefined => {
      const [job, by] = this.pick([...holders]) ?? [];
      return job && by ? { do: "end", by, job, ending: this.ending() } : undefined;
    };
    return [
      [10, "", () => ({ do: "take", by: "local" })],
      [8, "kill", takeOrKill],
      [14, "", end],
    ];
  }

  private changing({ states }: View): Choice[] {
    // One call in five goes to a job in any state, to compare the refusals too.
    const ofJob =
      (wanted: RegExp, method: string, args: (state: JobState) => unknown[] = () => []) =>
      (): Step | undefined => {
        const isAny = !this.below(5) && method !== "changePriority";
        const [job, state] =
          this.pick([...states].filter(([, is]) => isAny || wanted.test(is))) ?? [];
        return job && state ? { do: "job", job, method, args: args(state) } : undefined;
      };
    const ofQueue =
      (method: string, args: () => unknown[] = () => []) =>
      (): Step => ({ do: "queue", method, args: args() });
    const hasTick = [...states].some(([job, is]) => job.startsWith("repeat:") && is === "waiting");
    const drain = ofQueue("drain", () => [!this.below(2)]);
    const cleaned = ["completed", "failed", "wait", "delayed", "prioritized"];
    return [
      [3, "", ofJob(/delayed/, "promote")],
      [2, "delay", ofJob(/delayed/, "changeDelay", () => [this.delay()])],
      [
        3,
        "priority",
        ofJob(/waiting$|prior|delayed/, "changePriority", () => [{ priority: this.below(4) }]),
      ],
      [3, "updateData", ofJob(/./, "updateData", () => [{ n: ++this.count }])],
      [
        4,
        "retry",
        ofJob(/completed|failed/, "retry", (is) => [is === "completed" ? is : "failed"]),
      ],
      [3, "remove", ofJob(/./, "remove")],
      // A negative grace covers a job of this very millisecond.
      [2, "clean", ofQueue("clean", () => [-HOUR_MS, 0, this.pick(cleaned)])],
      [1, "drain", () => (hasTick ? undefined : drain())],
      [1, "pause", ofQueue("pause")],
      [2, "pause", ofQueue("resume")],
      [1, "schedulers", ofQueue("removeJobScheduler", () => [`s${this.below(2)}`])],
    ];
  }
}
