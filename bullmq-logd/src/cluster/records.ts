// Record batches in Kafka's format 2, without compression.

export interface WireRecord {
  timestamp: number;
  value: string;
  headers: Map<string, string>;
}

export interface Producer {
  id: number;
  epoch: number;
  sequence: number;
}

export const BATCH_HEADER_BYTES = 61;
const CRC_END = 21;

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  return crc;
});

function crc32c(data: Buffer): number {
  let crc = -1;
  for (let at = 0; at < data.length; at++) {
    crc = (CRC_TABLE[(crc ^ (data[at] as number)) & 0xff] as number) ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}

/** The partition that logd's and Kafka's other clients choose for a key (murmur2). */
export function partitionFor(key: string, partitions: number): number {
  const data = Buffer.from(key);
  const mix = (word: number) => Math.imul(word, 0x5bd1e995);
  const rest = data.length % 4;
  let hash = 0x9747b28c ^ data.length;
  for (let at = 0; at < data.length - rest; at += 4) {
    const word = mix(data.readInt32LE(at));
    hash = mix(hash) ^ mix(word ^ (word >>> 24));
  }
  if (rest) hash = mix(hash ^ data.readUIntLE(data.length - rest, rest));
  hash = mix(hash ^ (hash >>> 13));
  return ((hash ^ (hash >>> 15)) & 0x7fffffff) % partitions;
}

// Arithmetic in place of bit operations, which would cut a difference of timestamps to 32 bits.
const zigzag = (value: number) => (value < 0 ? -2 * value - 1 : 2 * value);

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = zigzag(value); rest > 127; rest = Math.floor(rest / 128)) bytes++;
  return bytes;
}

function textBytes(text: string): number {
  const bytes = Buffer.byteLength(text);
  return varintBytes(bytes) + bytes;
}

function contentBytes(record: WireRecord): number {
  let bytes = textBytes(record.value) + varintBytes(record.headers.size);
  for (const [name, value] of record.headers) bytes += textBytes(name) + textBytes(value);
  return bytes;
}

/** The most that a record adds to a batch. */
export function recordBytes(record: WireRecord): number {
  return contentBytes(record) + 18;
}

/** A position in a buffer. */
class Cursor {
  at = BATCH_HEADER_BYTES;

  constructor(readonly data: Buffer) {}

  writeVarint(value: number): void {
    let rest = zigzag(value);
    for (; rest > 127; rest = Math.floor(rest / 128)) this.data[this.at++] = (rest % 128) + 128;
    this.data[this.at++] = rest;
  }

  writeText(text: string): void {
    this.writeVarint(Buffer.byteLength(text));
    this.at += this.data.write(text, this.at);
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.data.readUInt8(this.at++);
      value += (byte & 127) * scale;
      if (byte < 128) return value % 2 ? -(value + 1) / 2 : value / 2;
    }
  }

  /** Null is read as empty. */
  text(): string {
    const bytes = Math.max(this.varint(), 0);
    this.at += bytes;
    return this.data.toString("utf8", this.at - bytes, this.at);
  }
}

/** `bytesMax` is the sum of `recordBytes`. */
export function encodeBatch(records: WireRecord[], bytesMax: number, producer: Producer): Buffer {
  // `alloc` would not take a small buffer from Node's pool.
  const out = new Cursor(Buffer.allocUnsafe(BATCH_HEADER_BYTES + bytesMax).fill(0));
  const first = records[0]?.timestamp ?? 0;
  let latest = first;
  records.forEach((record, index) => {
    const delta = record.timestamp - first;
    latest = Math.max(latest, record.timestamp);
    out.writeVarint(2 + varintBytes(delta) + varintBytes(index) + contentBytes(record));
    out.at++; // attributes
    out.writeVarint(delta);
    out.writeVarint(index);
    out.writeVarint(-1); // no key
    out.writeText(record.value);
    out.writeVarint(record.headers.size);
    for (const [name, value] of record.headers) {
      out.writeText(name);
      out.writeText(value);
    }
  });
  const batch = out.data.subarray(0, out.at);
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeInt32BE(-1, 12); // leader epoch
  batch.writeInt8(2, 16); // format
  batch.writeInt32BE(records.length - 1, 23);
  batch.writeBigInt64BE(BigInt(first), 27);
  batch.writeBigInt64BE(BigInt(latest), 35);
  batch.writeBigInt64BE(BigInt(producer.id), 43);
  batch.writeInt16BE(producer.epoch, 51);
  batch.writeInt32BE(producer.sequence, 53);
  batch.writeInt32BE(records.length, 57);
  batch.writeUInt32BE(crc32c(batch.subarray(CRC_END)), CRC_END - 4);
  return batch;
}

export function decodeBatch(batch: Buffer): WireRecord[] {
  const first = Number(batch.readBigInt64BE(27));
  const input = new Cursor(batch);
  return Array.from({ length: batch.readInt32BE(57) }, () => {
    input.varint(); // length
    input.at++; // attributes
    const timestamp = first + input.varint();
    input.varint(); // offset
    input.text(); // key
    const value = input.text();
    const headers = new Map<string, string>();
    for (let left = input.varint(); left > 0; left--) headers.set(input.text(), input.text());
    return { timestamp, value, headers };
  });
}
