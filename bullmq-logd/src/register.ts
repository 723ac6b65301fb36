// `node --import bullmq-logd/register app.js` puts a program that was written for Redis on logd.

import type { EventEmitter } from "node:events";
import type * as BullMQ from "bullmq";
import { applicationRequire } from "./application";
import { Code, LogdError } from "./errors";
import { createLogdBackend, type LogdBackend } from "./index";

declare module "bullmq" {
  interface DefaultJobOptions {
    /** Makes `add` declare a schedule, as in BullMQ 5. */
    repeat?: BullMQ.RepeatOptions;
  }
}

interface RedisClient extends EventEmitter {
  status: string;
  offlineQueue?: { length: number };
  disconnect(): void;
  sendCommand?(command: { promise: unknown }, stream?: unknown): unknown;
}

/** Stops an unused client of ioredis from dialling, until the program gives it a command. */
function park(connection: unknown): void {
  const client = connection as RedisClient | undefined;
  if (!client?.sendCommand || client.offlineQueue?.length !== 0) return;
  if (client.status === "reconnecting") {
    client.disconnect();
    client.status = "wait";
  } else if (client.status === "connecting" && !Object.hasOwn(client, "sendCommand")) {
    const send = client.sendCommand;
    const early: Parameters<typeof send>[] = [];
    client.sendCommand = (command, stream) => {
      early.push([command, stream]);
      return command.promise;
    };
    client.once("end", () => {
      delete client.sendCommand;
      // The state of `lazyConnect`.
      client.status = "wait";
      for (const each of early) send.apply(client, each);
    });
    client.disconnect();
  }
}

/** BullMQ refuses a colon in an id because of its keys in Redis. */
function allowColons(Job: typeof BullMQ.Job): void {
  const prototype = Job.prototype as unknown as {
    opts: BullMQ.JobsOptions;
    validateOptions(json: BullMQ.JobJson): void;
  };
  const validate = prototype.validateOptions;
  prototype.validateOptions = function (json) {
    const { opts } = this;
    if (!opts.jobId?.includes?.(":")) return validate.call(this, json);
    validate.call(Object.create(this, { opts: { value: { ...opts, jobId: "id" } } }), json);
  };
}

/** A Worker needs no `connection`, and a job that is cancelled in logd gets its signal aborted. */
function replaceWorker(module: { Worker: typeof BullMQ.Worker }): void {
  const Original = module.Worker as new (...given: unknown[]) => BullMQ.Worker;
  class Worker extends Original {
    constructor(name: string, processor: unknown, opts?: BullMQ.WorkerOptions, factory?: unknown) {
      super(name, processor, { ...opts, connection: opts?.connection ?? {} }, factory);
      const backend = this.getBackend() as unknown as LogdBackend;
      backend.on("cancelled", (id: string) => this.cancelJob(id, "cancelled"));
    }
  }
  module.Worker = Worker as unknown as typeof BullMQ.Worker;
}

const load = applicationRequire();
const { version } = load("bullmq/package.json") as { version: string };
if (!version.startsWith("6.9.")) {
  const what = `bullmq-logd is made for BullMQ 6.9, and the application has ${version}`;
  throw new LogdError(Code.Config, what, "run npm install bullmq@6.9");
}
const bullmq = load("bullmq") as typeof BullMQ;
const factory: typeof createLogdBackend = (name, opts, role) => {
  park(opts.connection);
  return createLogdBackend(name, opts, role);
};
bullmq.setDefaultBackendFactory(factory);
allowColons(bullmq.Job);
// The package's exports are getters that lead to this module, for `import` as for `require`.
replaceWorker(load("bullmq/dist/cjs/classes/worker"));
