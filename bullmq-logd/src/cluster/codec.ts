// gRPC's messages: protobuf behind a prefix of five bytes.

import { join } from "node:path";
import { Root, type Type, Writer } from "protobufjs";

const PREFIX_BYTES = 5;
const PLAIN = { longs: Number, defaults: true };

let root: Root | undefined;

function schema(): Root {
  if (!root) {
    root = new Root();
    // The build copies the repository's files there.
    root.resolvePath = (_, file) => join(__dirname, "..", "proto", file);
    root.loadSync(["log", "admin", "queue"].map((file) => `logd/v1/${file}.proto`)).resolveAll();
  }
  return root;
}

export interface Method {
  path: string;
  request: Type;
  response: Type;
}

/** `name` is such as `Log.Produce`. */
export function methodOf(name: string): Method {
  const [service, rpc] = name.split(".") as [string, string];
  const method = schema().lookupService(`logd.v1.${service}`).methods[rpc];
  return {
    path: `/logd.v1.${service}/${rpc}`,
    request: method?.resolvedRequestType as Type,
    response: method?.resolvedResponseType as Type,
  };
}

export function typeOf(name: string): Type {
  return schema().lookupType(`logd.v1.${name}`);
}

export function decode<T>(type: Type, data: Buffer): T {
  return type.toObject(type.decode(data), PLAIN) as T;
}

/** The message with its prefix: a byte that says "not compressed", and the length. */
export function encode(type: Type, fields: object): Buffer {
  const prefix = Writer.create().bool(false).fixed32(0);
  const data = type.encode(type.fromObject(fields), prefix).finish() as Buffer;
  data.writeUInt32BE(data.length - PREFIX_BYTES, 1);
  return data;
}

/** Cuts the bytes of one stream into messages. A message's pieces are joined once. */
export class Splitter {
  private pieces: Buffer[] = [];
  private bytes = 0;
  private wanted = PREFIX_BYTES;

  /** The messages that `piece` completes. */
  push(piece: Buffer): Buffer[] {
    this.pieces.push(piece);
    this.bytes += piece.length;
    if (this.bytes < this.wanted) return [];
    let rest = this.pieces.length > 1 ? Buffer.concat(this.pieces) : piece;
    const messages = [];
    for (;;) {
      this.wanted = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : rest.readUInt32BE(1));
      if (rest.length < this.wanted) break;
      messages.push(rest.subarray(PREFIX_BYTES, this.wanted));
      rest = rest.subarray(this.wanted);
    }
    this.pieces = rest.length ? [rest] : [];
    this.bytes = rest.length;
    return messages;
  }
}
