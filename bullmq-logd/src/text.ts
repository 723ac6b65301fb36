/** The text of a file in UTF-8, or in UTF-16 with a byte order mark; undefined: it is neither. */
export function textOf(data: Uint8Array): string | undefined {
  const encoding = data[0] === 0xff ? "utf-16le" : data[0] === 0xfe ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(data);
  } catch {
    return undefined;
  }
}
