import { EventEmitter } from "node:events";
import type { QueueBaseOptions, WorkerOptions } from "bullmq";
import type { Topic } from "../cluster/topic";
import type { Connection } from "../jobs/connection";
import { QueueName } from "../jobs/names";
import type { SharedQueue } from "../jobs/shared-queue";

/** The options of whichever of BullMQ's classes the backend serves. */
export type BackendOptions = QueueBaseOptions<unknown> &
  Partial<Omit<WorkerOptions, "connection">> & { lastEventId?: string };

/**
 * The name and the lifetime of a backend.
 *
 * BullMQ's interface has 85 methods, so a chain of classes adds one subject each: `reading`,
 * `adding`, `changing`, `working` and `scheduling`.
 */
export class BaseBackend extends EventEmitter {
  closing: Promise<void> | undefined;
  readonly keys = {};
  protected readonly name: QueueName;
  private readonly writes = new Set<Promise<unknown>>();
  private readiness?: Promise<void>;

  constructor(
    name: string,
    protected readonly opts: BackendOptions,
    protected readonly connection: Connection,
    private readonly ownsConnection: boolean,
  ) {
    super();
    this.name = new QueueName(name, opts.prefix);
  }

  get qualifiedName(): string {
    return this.name.qualified;
  }

  protected get queue(): SharedQueue {
    return this.connection.queue(this.name.topic);
  }

  protected get topic(): Topic {
    return this.queue.topic;
  }

  toKey(type: string): string {
    return `${this.name.qualified}:${type}`;
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const { queue, id } = QueueName.parse(key, this.name.prefix);
    return { prefix: queue.prefix, queueName: queue.name, id };
  }

  clientName(suffix = ""): string {
    return `${this.name.topic}${suffix}`;
  }

  async setName(): Promise<void> {}

  /** After a failure, the next call tries again. */
  waitUntilReady(): Promise<void> {
    this.readiness ??= this.start().then(
      () => void this.emit("ready"),
      (error) => {
        this.readiness = undefined;
        throw error;
      },
    );
    return this.readiness;
  }

  close(force = false): Promise<void> {
    if (!this.ownsConnection) return Promise.resolve();
    this.closing ??= (async () => {
      if (!force) await Promise.allSettled(this.writes);
      await this.stop();
      this.connection.close();
      this.emit("close");
    })();
    return this.closing;
  }

  disconnect(): Promise<void> {
    return this.close(true);
  }

  protected async start(): Promise<void> {
    // A FlowProducer has no queue of its own.
    if (this.name.name) return this.topic.ready();
    const { cluster } = this.connection;
    await cluster.retry(() => cluster.ask("Log.GetMetadata", {}));
  }

  protected async stop(): Promise<void> {}

  /** Makes `close` wait for it. */
  protected write<T>(act: () => Promise<T>): Promise<T> {
    const result = act();
    const forget = () => this.writes.delete(result);
    this.writes.add(result);
    result.then(forget, forget);
    return result;
  }

  protected report(error: Error): void {
    if (!this.closing && this.listenerCount("error")) this.emit("error", error);
  }
}
