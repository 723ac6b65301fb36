"""The metrics of consumers and workers, in Prometheus's text format."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

METRICS: Final = {
    "logd_client_alive": "1 while /livez returns 200.",
    "logd_client_ready": "1 while /readyz returns 200.",
    "logd_client_running_calls": "Calls of handlers under way.",
    "logd_client_oldest_call_seconds": "The age of the oldest such call, without outages.",
    "logd_client_oldest_send_seconds": "How long the oldest unacknowledged send has waited.",
    "logd_client_open_breakers": "Circuit breakers that are open or half open.",
    "logd_consumer_position": "The offset of the next record to be read.",
    "logd_consumer_lag_records": "Records from the position to the last known end.",
    "logd_worker_concurrency": "Jobs that may run at once.",
    "logd_worker_runs_total": "Runs of jobs that have ended.",
}
#: If two runs have the same labels, these take the larger value. The others take the sum.
_NOT_ADDITIVE: Final = ("logd_client_oldest_call_seconds", "logd_consumer_position")
_ESCAPES: Final = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})

#: A name of `METRICS`, labels, and a value.
Sample = tuple[str, Mapping[str, str], float]


def render(samples: Iterable[Sample]) -> bytes:
    families: dict[str, dict[str, list[float]]] = {}
    for name, labels, value in samples:
        pairs = ",".join(f'{key}="{text.translate(_ESCAPES)}"' for key, text in labels.items())
        series = f"{name}{{{pairs}}}" if pairs else name
        families.setdefault(name, {}).setdefault(series, []).append(value)
    lines = []
    for name, family in families.items():
        kind = "counter" if name.endswith("_total") else "gauge"
        lines += [f"# HELP {name} {METRICS[name]}", f"# TYPE {name} {kind}"]
        for series, values in family.items():
            lines.append(f"{series} {max(values) if name in _NOT_ADDITIVE else sum(values)}")
    return "\n".join([*lines, ""]).encode()
