import type { IQueueBackend } from "bullmq";
import { unsupported } from "../errors";
import type { Connection } from "../jobs/connection";
import type { BackendOptions } from "./base";
import { SchedulingBackend } from "./scheduling";

/** Whom a backend serves. A sibling serves a job of a flow, on its FlowProducer's connection. */
export type Role = "queue" | "worker" | "events" | "sibling";

/** BullMQ's backend on logd. This last class of the chain has the roles, and what logd lacks. */
export class LogdBackend extends SchedulingBackend implements IQueueBackend {
  constructor(
    name: string,
    opts: BackendOptions,
    connection: Connection,
    private readonly role: Role,
  ) {
    super(name, opts, connection, role !== "sibling");
    if (role === "worker") this.hire();
  }

  forQueue(queueName: string, prefix = this.opts.prefix): LogdBackend {
    return new LogdBackend(queueName, { ...this.opts, prefix }, this.connection, "sibling");
  }

  protected override async start(): Promise<void> {
    await super.start();
    if (this.leases) await this.startWork(this.leases);
    if (this.role === "events") await this.startEvents();
  }

  protected override async stop(): Promise<void> {
    this.events?.close();
    if (this.events) this.queue.readers.delete(this.events);
    if (this.leases) await this.stopWork(this.leases);
  }

  // --- nothing to do

  async removeOrphanedJobs(): Promise<number> {
    return 0;
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0;
  }

  /** The queue's `retention.ms` bounds its events. */
  async trimEvents(): Promise<number> {
    return 0;
  }

  // --- refused

  async clearLogs(): Promise<void> {
    throw unsupported("clearLogs", "use keepLogs");
  }
}
