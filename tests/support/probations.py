"""How long a node must stay healthy before it is readmitted, judged by the nodes' logs."""

import json
import re

from logd.metadata.triage import PROBATIONS_MS


def added_probation_s(logs):
    """By how much repeated evictions have lengthened the probation of a node that is evicted.

    A controller counts the evictions of one process, and one that it inherits counts as the first.
    The logs show no elections, so a node that is controller twice running is taken to count on.
    """
    # For each node: the controller that counts its evictions, and the count.
    counts, evicted = {}, set()
    lines = [json.loads(line) for line in logs.splitlines() if re.fullmatch(r'\{"ts".*\}', line)]
    for line in sorted(lines, key=lambda each: each["ts"]):
        writer = line.get("node_id")
        if re.match(r"listening on \S+ for other nodes", line["event"]):
            counts.pop(writer, None)
        elif found := re.match(r"node (\d+) is (evicted|readmitted)", line["event"]):
            number, is_eviction = int(found[1]), found[2] == "evicted"
            controller, count = counts.get(number, (None, 0))
            counts[number] = writer, count + is_eviction if controller == writer else 1
            evicted = evicted | {number} if is_eviction else evicted - {number}
    most = max((count for number, (_, count) in counts.items() if number in evicted), default=1)
    return (max(PROBATIONS_MS[:most]) - PROBATIONS_MS[0]) / 1000
