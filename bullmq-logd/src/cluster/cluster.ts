import { Code, closed, hasCode, isRetriable, LogdError, lacksKeys } from "../errors";
import type { Settings } from "../options";
import { backoffMs, clearTimeout, now, setTimeout, sleep } from "../timing";
import { TokenFile } from "../token-file";
import { Channel } from "./channel";
import type { Calls, Metadata, TopicMetadata } from "./messages";

/** A node that has not answered, or cannot check the token, is asked last for so long. */
const SUSPECT_MS = 10_000;
const ASK_MS = 2_000;
/** Clients and nodes work together if they are at most one release apart. */
const OLDEST_NODE = "0.6.0";

/** The connections to the nodes of one cluster, and what is known of those nodes. */
export class Cluster {
  isClosed = false;
  private readonly channels = new Map<string, Channel>();
  private readonly silences = new Map<string, { count: number; atMs: number }>();
  private readonly token?: TokenFile;
  private latest?: Metadata;
  private turn = 0;
  private knowsRelease = false;

  constructor(readonly settings: Settings) {
    this.token = settings.tokenFile ? new TokenFile(settings.tokenFile) : undefined;
  }

  channel(address: string): Channel {
    if (this.isClosed) throw closed();
    const channel = this.channels.get(address) ?? new Channel(address, this.settings, this.token);
    this.channels.set(address, channel);
    return channel;
  }

  addressOf(nodeId: number): string | undefined {
    return this.latest?.nodes.find((node) => node.id === nodeId)?.address;
  }

  /** Asks one node, and the next one at the next call, so that none can mislead for long. */
  async ask<M extends keyof Calls>(name: M, request: object, waitMs = ASK_MS): Promise<Calls[M]> {
    const channel = this.channel(this.nextAddress());
    const count = this.silences.get(channel.address)?.count ?? 0;
    const call = channel.call(name, request);
    const hello = this.knowsRelease ? undefined : channel.call("Log.Hello", {});
    const limitMs = Math.min(waitMs * Math.min(count + 1, 5), this.settings.timeoutMs);
    const timer = setTimeout(() => {
      const error = channel.broken(`${name} timed out`);
      call.cancel(error);
      hello?.cancel(error);
    }, limitMs);
    try {
      const [response, node] = await Promise.all([call.result, hello?.result]);
      if (node) checkRelease(channel.address, node.version);
      this.knowsRelease = true;
      this.silences.delete(channel.address);
      return response;
    } catch (error) {
      if (hasCode(error, Code.Network) || lacksKeys(error)) {
        this.silences.set(channel.address, { count: count + 1, atMs: now() });
      }
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  async metadata(topic: string): Promise<TopicMetadata> {
    const before = this.latest;
    const answer = await this.ask("Log.GetMetadata", { topics: [topic] });
    if (answer.clusterId === before?.clusterId && answer.metadataIndex < before.metadataIndex) {
      throw new LogdError(Code.NotLeader, "a node's metadata is out of date", "", true);
    }
    this.latest = answer;
    return answer.topics[0] as TopicMetadata;
  }

  /** Repeats `attempt` while its errors are retriable. It gets the number of its failures. */
  async retry<T>(
    attempt: (failures: number) => Promise<T>,
    deadlineMs = now() + this.settings.timeoutMs,
  ): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await attempt(failures);
      } catch (error) {
        if (!isRetriable(error)) throw error;
        if (now() >= deadlineMs) {
          const what = `gave up after ${this.settings.timeoutMs} ms: ${error.what}`;
          throw new LogdError(Code.Timeout, what, error.hint);
        }
        await sleep(backoffMs(failures));
      }
    }
  }

  close(): void {
    this.isClosed = true;
    for (const channel of this.channels.values()) channel.close(closed());
  }

  private nextAddress(): string {
    const advertised = this.latest?.nodes.map((node) => node.address) ?? [];
    const all = [...new Set([...advertised, ...this.settings.bootstrap])];
    const isTrusted = (address: string) =>
      now() - (this.silences.get(address)?.atMs ?? -SUSPECT_MS) >= SUSPECT_MS;
    const choice = all.some(isTrusted) ? all.filter(isTrusted) : all;
    return choice[this.turn++ % choice.length] as string;
  }
}

function checkRelease(address: string, version: string): void {
  if (version.localeCompare(OLDEST_NODE, "en", { numeric: true }) >= 0) return;
  const what = `${address} runs logd ${version}, and bullmq-logd needs ${OLDEST_NODE} or later`;
  const hint = `upgrade the nodes first, or install bullmq-logd ${version}`;
  throw new LogdError(Code.Unsupported, what, hint);
}
