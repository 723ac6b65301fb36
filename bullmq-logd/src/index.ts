// Only types come from bullmq, so the application's copy is the only one that is ever loaded.

import type { BackendFactory } from "bullmq";
import { LogdBackend } from "./backend/backend";
import { Connection } from "./jobs/connection";
import { type LogdConnectionOptions, settingsOf } from "./options";
import { refuseUnused } from "./unused-options";

export { LogdError } from "./errors";
export type { LogdBackend, LogdConnectionOptions };

/** The factory for BullMQ's `withBackend`. Throws a LogdError for unusable options. */
export const createLogdBackend: BackendFactory<LogdBackend, LogdConnectionOptions | string> = (
  name,
  opts,
  { blocking, withBlockingConnection } = {},
) => {
  const settings = settingsOf(opts.connection, process.env);
  refuseUnused(opts.connection, settings);
  const connection = new Connection(settings);
  const role = withBlockingConnection ? "worker" : blocking ? "events" : "queue";
  return new LogdBackend(name, opts, connection, role);
};
