import { closed, type LogdError } from "../errors";
import { Alarms, Deferred, nextTick } from "../timing";
import type { Channel, Stream } from "./channel";
import type { JobAnswer, JobQuestion, ProduceBatch, ProduceResult } from "./messages";

/** A larger batch travels in parts. */
const PART_BYTES = 8 * 1024 * 1024;
const REQUEST_QUESTIONS_MAX = 1_000;
/** A leader that answers no question for so long may have been replaced. */
const ANSWER_MS = 2_000;

/** One stream of `Log.Produce`, with one batch at a time and any number of questions. */
export class ProduceStream {
  hasEnded = false;
  private readonly stream: Stream;
  private result?: Deferred<ProduceResult>;
  private unsent: (JobQuestion & { id: number })[] = [];
  private readonly open = new Map<number, (answer?: JobAnswer) => void>();
  private readonly alarms = new Alarms();
  private asked = 0;

  constructor(readonly channel: Channel) {
    this.stream = channel.stream("Log.Produce", ({ results, answers }) => {
      for (const result of results) this.result?.resolve(result);
      for (const answer of answers) this.open.get(answer.id)?.(answer.state ? answer : undefined);
    });
    this.stream.result.then((error) => {
      this.hasEnded = true;
      this.result?.reject(error);
      for (const answer of this.open.values()) answer();
    });
  }

  get hasQuestions(): boolean {
    return this.open.size > 0;
  }

  /** Rejects if the stream ends first. */
  write(batch: ProduceBatch, data: Buffer): Promise<ProduceResult> {
    this.result = new Deferred();
    if (data.length <= PART_BYTES) batch.records = data;
    else batch.size = data.length;
    this.stream.write({ batches: [batch] });
    for (let at = 0; at < (batch.size ?? 0); at += PART_BYTES) {
      this.stream.write({ part: data.subarray(at, at + PART_BYTES) });
    }
    return this.result.promise;
  }

  /** Resolves to undefined if the leader cannot tell from memory, or does not answer. */
  ask(question: JobQuestion): Promise<JobAnswer | undefined> {
    const id = ++this.asked;
    if (this.unsent.push({ id, ...question }) === 1) nextTick(() => this.sendQuestions());
    return new Promise((resolve) => {
      const end = (answer?: JobAnswer) => {
        this.open.delete(id);
        this.alarms.clear(end);
        resolve(answer);
      };
      this.open.set(id, end);
      this.alarms.set(end, ANSWER_MS);
    });
  }

  private sendQuestions(): void {
    while (this.unsent.length) {
      this.stream.write({ questions: this.unsent.splice(0, REQUEST_QUESTIONS_MAX) });
    }
  }

  readonly cancel = (error: LogdError = closed()): void => this.stream.cancel(error);
}
