"""A result in words, and its history as a file."""

import itertools
import math
import time
from collections import Counter

from tests.acceptance.real_clients.seed import COMPILED, DELAYED, IN_TAILS, SHIPPED, TIER_BYTES

_EXAMPLES = 3


def describe(plan, result):
    """Return the lines that say what happened."""
    sends, counters = result.history.sends, result.counters
    acknowledged = [send for send in sends if send.is_acknowledged]
    longest_s = max((send.reported_at - send.sent_at for send in acknowledged), default=0)
    transactions = {send.transaction for send in sends} - {None}
    stored = sum(len(log.records) for each in result.history.incarnations for log in each.logs)
    lines = [
        f"seed {plan.seed} ({', '.join(plan.traits) or 'plain'}): "
        + ("FAILED" if result.findings else "passed"),
        f"  operations: {_counted(result.operations)}",
        f"  producers: {result.producers} at a time, {len({s.producer for s in sends})} in all",
        f"  acknowledged: {_counted(s.producer.partition('-')[0] for s in acknowledged)}; "
        f"{sum(send.offset is None for send in acknowledged)} without an offset; "
        f"the slowest after {longest_s:.1f} s; {stored} committed records read",
        f"  transactions: {_counted(each.outcome for each in transactions)}",
        f"  failed sends: {_counted(s.error.partition(':')[0] for s in sends if s.error)}",
        f"  nodes: {counters[COMPILED]} batches on the compiled path, "
        f"{counters.get(IN_TAILS, 'no')} appended by tails, "
        f"{counters.get(SHIPPED, 'no')} chunks shipped, "
        f"{counters.get(DELAYED, 'uncounted')} runs held by the commit delay, "
        f"{counters['logd_produced_duplicates_total']} retries deduplicated",
    ]
    if plan.tiered:
        lines.append(
            "  tier: {} bytes uploaded, {} downloaded".format(*map(counters.get, TIER_BYTES))
        )
    findings = sorted(result.findings, key=lambda finding: finding.kind)
    for kind, group in itertools.groupby(findings, lambda finding: finding.kind):
        texts = [finding.text for finding in group]
        lines += [
            f"  {kind.upper()}: {len(texts)}",
            *(f"    {text[:300]}" for text in texts[:_EXAMPLES]),
        ]
    return lines


def _counted(things):
    return ", ".join(f"{n} {name}" for name, n in sorted(Counter(things).items())) or "none"


def write_history(result, folder):
    """Write tables with the times of the logs beside them."""
    history, numbers = result.history, {}
    with (folder / "findings.txt").open("w") as file:
        for finding in result.findings:
            print(*finding, sep="\t", file=file)
    with (folder / "sends.txt").open("w") as file:
        for send in history.sends:
            times = _clock(send.sent_at), _clock(send.reported_at)
            words = [*times, send.name, "{}:{}".format(*send.place), send.offset, send.error]
            if send.transaction:
                number = numbers.setdefault(send.transaction, len(numbers))
                words.append(f"transaction {number} {send.transaction.outcome}")
            print(*words, sep="\t", file=file)
    with (folder / "records.txt").open("w") as file:
        for incarnation in history.incarnations:
            created = f"created {_clock(incarnation.created_at)}"
            for partition, log in enumerate(incarnation.logs):
                place, seen = f"{incarnation.topic}:{partition}", set(log.seen)
                for record in log.records.items():
                    note = "" if record in seen else "not seen by the live reader"
                    print(place, created, *record, note, sep="\t", file=file)


def _clock(monotonic_s):
    if monotonic_s == math.inf:
        return "never"
    at = monotonic_s + time.time() - time.monotonic()
    return f"{time.strftime('%H:%M:%S', time.localtime(at))}.{int(at % 1 * 1000):03}"
