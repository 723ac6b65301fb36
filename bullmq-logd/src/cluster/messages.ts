// What this package reads of the messages in proto/logd/v1, which documents them.

export interface WireError {
  code: number;
  message: string;
  hint: string;
  retriable: boolean;
}

export interface TopicMetadata {
  error: WireError | null;
  topicId: Buffer;
  partitions: { leaderId: number; leaderEpoch: number }[];
  batchBytesMax: number;
  recordBytesMax: number;
}

export interface Metadata {
  clusterId: string;
  nodes: { id: number; address: string }[];
  topics: TopicMetadata[];
  metadataIndex: number;
}

export interface ProduceBatch {
  id: number;
  topicId: Buffer;
  partition: number;
  leaderEpoch: number;
  acks: number;
  records?: Buffer;
  /** In place of `records` that follow in parts. */
  size?: number;
}

export interface ProduceResult {
  error: WireError | null;
  baseOffset: number;
  /** Both are by offset, in protobuf.js's spelling of a key of 64 bits. */
  deduplicated: Record<string, number>;
  deduplicatedIds: Record<string, Buffer>;
}

export interface JobQuestion {
  topicId: Buffer;
  partition: number;
  offset: number;
  noWait: boolean;
  jobId: Buffer;
}

export interface JobAnswer {
  id: number;
  state: string;
  result: Buffer;
  reason: string;
  error: string;
}

export interface JobKin {
  offset: number;
  failedChild: Buffer;
  parentNote: Buffer;
}

export interface WorkResponse {
  heard: number;
  confirmed: number;
  lost: number[];
  lease: number;
  offsets: number[];
  records: Buffer;
  failures: number[];
  losses: number[];
  limited: boolean;
  ended: boolean;
  waiting: number;
  cancelled: number[];
  kin: JobKin[];
  refused: { offset: number; reason: string }[];
}

export interface Description {
  waiting: number;
  leased: number;
  delayed: number;
  failed: number;
  done: number;
  held: number;
  schedules: number;
  paused: boolean;
  throttledMs: number;
  limitedMs: number;
  minutes: { total: number; openedMs: number; totalBefore: number; counts: number[] } | null;
  eventReaders: string[];
  totals: { settled: number; failed: number };
  workers: { session: number; worker: string; attached: boolean }[];
  waitingByPriority: number[];
}

export interface JobDescription {
  offset: number;
  state: string;
  record: {
    value?: Buffer;
    headers: { key: string; value?: Buffer }[];
    timestampMs: number;
  } | null;
  failures: number;
  losses: number;
  dueMs: number;
  endedMs: number;
  startedMs: number;
  progress: Buffer;
  result: Buffer;
  reason: string;
  error: string;
  traceback: string;
  history: { atMs: number; kind: string; detail: string }[];
  priority?: number;
  ticks: number;
  parentNote: Buffer;
}

export interface JobChild {
  queue: string;
  partition: number;
  id: Buffer;
  state: string;
  result: Buffer;
  reason: string;
  error: string;
  onFailure: string;
  label: Buffer;
}

export interface QueueEvent {
  atMs: number;
  kind: string;
  offset: number;
  id: Buffer;
  name: Buffer;
  data: Buffer;
  reason: string;
  deduplicationId: Buffer;
  holder: number;
  holderId: Buffer;
  held: boolean;
  delayMs: number;
  cursor: number[];
}

/** The response of each unary call. */
export interface Calls {
  "Log.Hello": { version: string; features: string[] };
  "Log.GetMetadata": Metadata;
  "Log.InitProducerId": { producerId: number; producerEpoch: number };
  "Admin.CreateTopic": unknown;
  "Admin.AlterTopic": unknown;
  "Admin.DeleteTopic": unknown;
  "Admin.DescribeTopics": {
    topics: { error: WireError | null; config: { name: string; value: string }[] }[];
  };
  "Queue.Describe": Description;
  "Queue.Jobs": { jobs: JobDescription[]; cursor: number[]; children: JobChild[] };
  "Queue.Await": { jobs: JobDescription[]; dropped: number[] };
  "Queue.Change": { count: number };
  "Queue.Events": { events: QueueEvent[]; cursor: number[]; atEnd: boolean };
}

/** The response of each stream. */
export interface Streams {
  "Log.Produce": { results: ProduceResult[]; answers: JobAnswer[] };
  "Queue.Work": WorkResponse;
}
