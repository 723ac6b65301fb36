import { performance } from "node:perf_hooks";

// Taken once, so that fake timers in an application's tests stop no heartbeat and no retry.
export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = globalThis;
export const { nextTick } = process;

/** Monotonic milliseconds. */
export const now: () => number = performance.now.bind(performance);

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** The wait after so many failures in a row. Those of a failover are short. */
export function backoffMs(failures: number): number {
  return Math.min(5 * 2 ** failures, failures < 50 ? 150 : 1000) * (0.75 + Math.random() / 2);
}

/** A promise with its two functions. */
export class Deferred<T = void> {
  resolve!: (value: T) => void;
  reject!: (error: unknown) => void;
  readonly promise = new Promise<T>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
}

/**
 * Timeouts that are mostly cleared before they ring. They keep no process alive.
 *
 * They share one timer, which `clear` leaves running: Node.js builds and drops a list of timers for
 * each lone timeout.
 */
export class Alarms {
  private readonly dues = new Map<() => void, number>();
  private timer?: NodeJS.Timeout;
  private timerMs = Infinity;

  set(ring: () => void, waitMs: number): void {
    const dueMs = now() + waitMs;
    this.dues.set(ring, dueMs);
    this.wakeBy(dueMs);
  }

  clear(ring: () => void): void {
    this.dues.delete(ring);
  }

  private wakeBy(dueMs: number): void {
    if (dueMs >= this.timerMs) return;
    clearTimeout(this.timer);
    this.timerMs = dueMs;
    const waitMs = Math.min(Math.max(Math.ceil(dueMs - now()), 1), 2 ** 31 - 1);
    this.timer = setTimeout(() => this.wake(), waitMs).unref();
  }

  private wake(): void {
    this.timerMs = Infinity;
    const nowMs = now();
    for (const [ring, dueMs] of this.dues) {
      if (dueMs > nowMs) this.wakeBy(dueMs);
      else if (this.dues.delete(ring)) ring();
    }
  }
}

/** A set of conditions that are checked again at each `notify`. */
export class Signal {
  private readonly checks = new Set<() => void>();

  notify(): void {
    for (const check of this.checks) check();
  }

  /** Resolves to false if the time runs out first. */
  until(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    if (holds()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (result: boolean) => {
        clearTimeout(timer);
        this.checks.delete(check);
        resolve(result);
      };
      const check = () => holds() && end(true);
      const timer = setTimeout(end, Math.min(timeoutMs, 2 ** 31 - 1), false);
      this.checks.add(check);
    });
  }
}
