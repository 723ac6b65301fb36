// BullMQ's metrics, from the counts by minute of a queue's partitions.

import type { Description } from "../cluster/messages";
import { sum } from "./listing";

const MINUTE_MS = 60_000;

/** The total, the time of the open minute and the total before it; and the minutes, newest first. */
export function metricsOf(all: Description[], type: "completed" | "failed") {
  const counted = all.flatMap(({ minutes }) => (minutes?.openedMs ? [minutes] : []));
  if (all.every(({ minutes }) => !minutes)) {
    // No worker has the option `metrics`, and the queue knows only its total.
    const totals = all.map(({ totals }) => (type === "failed" ? totals.failed : totals.settled));
    return { meta: [sum(totals), 0, 0], points: [] };
  }
  const openedMs = Math.max(0, ...counted.map((each) => each.openedMs));
  const points: number[] = [];
  let open = 0;
  for (const { total, totalBefore, counts, ...partition } of counted) {
    // A partition whose last end is in an earlier minute has not closed that minute yet.
    const behind = Math.floor(openedMs / MINUTE_MS) - Math.floor(partition.openedMs / MINUTE_MS);
    [total - totalBefore, ...counts.reverse()].forEach((count, age) => {
      if (behind + age) points[behind + age - 1] = (points[behind + age - 1] ?? 0) + count;
      else open += count;
    });
  }
  const total = sum(counted.map((each) => each.total));
  return { meta: [total, openedMs, total - open], points: Array.from(points, (each) => each ?? 0) };
}
