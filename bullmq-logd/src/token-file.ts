import { readFileSync, statSync } from "node:fs";
import { Code, LogdError } from "./errors";
import { textOf } from "./text";
import { now } from "./timing";

/** A token is used for so long before its file is read again. */
export const REREAD_MS = 1_000;
const TOKEN_BYTES_MAX = 32 * 1024;
/** RFC 6750, 2.1. Nothing that it allows can end a header. */
const SYNTAX = /^[\w.~+/-]+=*$/;

/** The token in a file that another program replaces. No error quotes the file's content. */
export function tokenIn(path: string): string {
  // A token in the place of its path is an easy mistake. Every JWT begins so.
  const where = path.includes("eyJ") ? "the token file" : `the token file ${path}`;
  let data: Buffer | undefined;
  try {
    const status = statSync(path);
    if (status.isFile() && status.size <= 4 * TOKEN_BYTES_MAX) data = readFileSync(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new LogdError(Code.Config, `cannot read ${where}: ${code}`, "correct its path");
  }
  const token = (data ? textOf(data) : "")?.trim();
  if (token === undefined) {
    throw new LogdError(Code.Config, `${where} is not text`, "save it as UTF-8");
  }
  if (!SYNTAX.test(token) || token.length > TOKEN_BYTES_MAX) {
    const hint = "give the token alone, of at most 32 KiB, without `Bearer`, quotes or JSON";
    throw new LogdError(Code.Config, `${where} holds no access token`, hint);
  }
  return token;
}

/** The latest token of one file, for all connections to a cluster. */
export class TokenFile {
  /** Whether a node has accepted any of its tokens. From then on, an expiry is an outage. */
  hasWorked = false;
  private token: string;
  private readMs = now();
  private failure = "";

  constructor(private readonly path: string) {
    this.token = tokenIn(path);
  }

  /** The header `authorization`. */
  get header(): string {
    if (now() - this.readMs >= REREAD_MS) this.reread();
    return `Bearer ${this.token}`;
  }

  /** A node's refusal of the header `sent`, made retriable if another token can follow. */
  refusal(error: LogdError, sent: string | undefined): LogdError {
    this.reread();
    const isLate = this.hasWorked && error.what.includes("token has expired");
    if (!isLate && sent === this.header) return error;
    return new LogdError(error.code, error.what, this.failure || error.hint, true);
  }

  /** The file may be missing or empty while it is replaced, so the last token stays. */
  private reread(): void {
    this.readMs = now();
    try {
      [this.token, this.failure] = [tokenIn(this.path), ""];
    } catch (error) {
      this.failure = (error as Error).message;
    }
  }
}
