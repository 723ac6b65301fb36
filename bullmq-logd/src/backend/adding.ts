import type { JobJson, JobSchedulerJobOptions, RepeatOptions } from "bullmq";
import type { Unit } from "../cluster/writer";
import { refusedChild, unsupported } from "../errors";
import { addFlows, type FlowEntry, runsOf } from "../jobs/flows";
import { type Found, foundOf, recordOf } from "../jobs/format";
import { find } from "../jobs/listing";
import { declare, nameOfRepeat } from "../jobs/schedules";
import type { SharedQueue } from "../jobs/shared-queue";
import { deduplicationIdOf } from "../jobs/terms";
import { ReadingBackend } from "./reading";

type Entry = { job: JobJson; jobId: string };

/** BullMQ 6 has dropped the option `repeat`, and still passes it on. */
function repeatOf(job: JobJson): RepeatOptions | undefined {
  return (job.opts as JobSchedulerJobOptions).repeat;
}

/** The calls that add jobs, flows and schedules. */
export class AddingBackend extends ReadingBackend {
  async addJob(job: JobJson, jobId: string): Promise<string> {
    const repeat = repeatOf(job);
    if (!repeat && !job.parentKey) return await this.write(() => this.addOne(job, jobId));
    if (!repeat) return (await this.addJobs([{ job, jobId }]))[0] as string;
    const name = nameOfRepeat(job.name, jobId, repeat);
    return (await this.write(() => declare(this.queue, name, job, repeat))).id;
  }

  addJobs(entries: Entry[], onJobAdded?: (index: number, id: string) => void): Promise<string[]> {
    if (!entries.some(({ job }) => job.parentKey))
      return this.addPlain(this.queue, entries, onJobAdded);
    return this.write(async () => {
      const ids: string[] = [];
      for (const run of runsOf(entries, ({ job }) => !job.parentKey)) {
        const added = run[0]?.job.parentKey
          ? this.addChildren(run)
          : this.addPlain(this.queue, run);
        for (const id of await added) {
          onJobAdded?.(ids.length, id);
          ids.push(id);
        }
      }
      return ids;
    });
  }

  private async addChildren(entries: Entry[]): Promise<string[]> {
    if (entries.some(({ job }) => repeatOf(job)))
      throw unsupported("a child with the option repeat", "leave one out");
    const { prefix, name: queueName } = this.name;
    const added = await this.addFlow(
      entries.map(({ job, jobId }) => ({ jobData: job, jobId, prefix, queueName })),
    );
    const ids = added.map(async ([, id], at) => {
      const { parentKey, opts } = (entries[at] as Entry).job;
      if (typeof id === "number") throw refusedChild(id, `${parentKey}`);
      if (!opts.deduplication || (await find(this.topic, id))) return id;
      return (await this.getDeduplicationJobId(opts.deduplication.id)) ?? id;
    });
    return Promise.all(ids);
  }

  /** As `addPlain`, without the lists and promises that an awaited `add` would wait for. */
  private async addOne(job: JobJson, jobId: string): Promise<string> {
    const { queue } = this;
    await queue.topic.ready();
    const partition = queue.partitionOfJob(job.opts, jobId);
    const unit = queue.unitOf([recordOf(job, jobId)]);
    const offsets = await queue.append(partition, [unit]);
    return unit.holderId ?? (jobId || `${partition}-${offsets[0]}`);
  }

  /** Nothing is added unless all jobs are valid. Each partition keeps the order of its jobs. */
  private addPlain(
    queue: SharedQueue,
    entries: Entry[],
    onJobAdded?: (index: number, id: string) => void,
  ): Promise<string[]> {
    return this.write(async () => {
      await queue.topic.ready();
      const shares = new Map<number, { units: Unit[]; indexes: number[] }>();
      entries.forEach(({ job, jobId }, index) => {
        if (repeatOf(job)) throw unsupported("the option repeat in addBulk", "use add");
        const partition = queue.partitionOfJob(job.opts, jobId);
        const share = shares.get(partition) ?? { units: [], indexes: [] };
        shares.set(partition, share);
        share.units.push(queue.unitOf([recordOf(job, jobId)]));
        share.indexes.push(index);
      });
      const ids = entries.map(({ jobId }) => jobId);
      const appends = [...shares].map(async ([partition, { units, indexes }]) => {
        const offsets = await queue.append(partition, units);
        indexes.forEach((index, at) => {
          ids[index] = units[at]?.holderId ?? (ids[index] || `${partition}-${offsets[at]}`);
          onJobAdded?.(index, ids[index]);
        });
      });
      await Promise.all(appends);
      return ids;
    });
  }

  /** Throws, because `FlowProducer.addBulk` ignores the errors in the result. */
  async addFlow(entries: FlowEntry[]): Promise<[Error | null, string | number][]> {
    const ids = await this.write(() =>
      addFlows(this.connection, entries, (name, plain) =>
        this.addPlain(
          this.connection.queue(name.topic),
          plain.map(({ jobData, jobId }) => ({ job: jobData, jobId })),
        ),
      ),
    );
    return ids.map((id) => [null, id]);
  }

  private async holderOf(deduplicationId: string): Promise<Found | undefined> {
    await this.topic.ready();
    const id = deduplicationIdOf(deduplicationId);
    const partition = this.queue.partitionOf(id);
    const request = { state: "holder", id: Buffer.from(id) };
    const [job] = (await this.topic.call(partition, "Queue.Jobs", request)).jobs;
    return job && foundOf(job, partition);
  }

  async getDeduplicationJobId(deduplicationId: string): Promise<string | null> {
    return (await this.holderOf(deduplicationId))?.id ?? null;
  }

  /** Only while this job holds the id. */
  async removeDeduplicationKey(deduplicationId: string, jobId: string): Promise<number> {
    const holder = await this.holderOf(deduplicationId);
    return holder?.id === jobId ? this.deleteDeduplicationKey(deduplicationId, [holder.offset]) : 0;
  }

  async deleteDeduplicationKey(deduplicationId: string, offsets: number[] = []): Promise<number> {
    await this.topic.ready();
    const id = deduplicationIdOf(deduplicationId);
    const request = { action: "release", name: Buffer.from(id), offsets };
    return (await this.topic.call(this.queue.partitionOf(id), "Queue.Change", request)).count;
  }
}
