"""What the soak's processes hold over time, and whether that stays level."""

import json
import os
import time
from collections import defaultdict
from contextlib import closing, suppress
from http.client import HTTPConnection
from statistics import median

from tests.support.needs import PSUTIL_IS_HIDDEN, need_psutil
from tests.support.quorum import LOOPBACK, PATIENCE_S

#: The share by which the median of the run's last quarter may exceed that of the quarter before.
#: A steady leak from zero shows as 0.4. Memory has a large fixed part, and so the lowest bound.
GROWTH_MAX = {
    "memory, MiB": 0.03,
    "descriptors": 0.1,
    "threads": 0.1,
    "disk use, MiB": 0.1,
    "files": 0.1,
    "lines of /metrics": 0.05,
}


class Resources:
    """Samples of the nodes and other processes. They also go to `resources.jsonl`, for a plot."""

    def __init__(self, cluster, **processes):
        self.cluster, self.processes = cluster, processes
        #: (process, resource) -> values in the order of time.
        self.series = defaultdict(list)

    def sample(self):
        found = {name: _of_process(each.pid) for name, each in self.processes.items()}
        for number, node in self.cluster.nodes.items():
            sizes = list(_sizes(node.data_dir))
            found[f"node {number}"] = _of_process(node.pid) | {
                "disk use, MiB": sum(sizes) / 2**20,
                "files": len(sizes),
                "lines of /metrics": _metrics(self.cluster.admin_ports[number]).count(b"\n"),
            }
        for process, values in found.items():
            for resource, value in values.items():
                self.series[process, resource].append(value)
        with (self.cluster.folder / "resources.jsonl").open("a") as file:
            print(json.dumps({"time": round(time.time()), **found}), file=file)


def last_quarters(values):
    """The medians of the third and the fourth quarter."""
    quarter = len(values) // 4
    return median(values[-2 * quarter : -quarter]), median(values[-quarter:])


def growing(series):
    """The series that are not level, each with its last quarters."""
    medians = {name: last_quarters(values) for name, values in series.items()}
    return {
        (process, resource): (third, fourth)
        for (process, resource), (third, fourth) in medians.items()
        if fourth > third * (1 + GROWTH_MAX[resource])
    }


def _of_process(pid):
    if PSUTIL_IS_HIDDEN:
        return {}
    process = need_psutil().Process(pid)
    return {
        "memory, MiB": process.memory_info().rss / 2**20,
        "descriptors": process.num_fds(),
        "threads": process.num_threads(),
    }


def _sizes(folder):
    for parent, folders, files in os.walk(folder):
        for name in (*folders, *files):
            with suppress(FileNotFoundError):
                yield os.lstat(f"{parent}/{name}").st_blocks * 512


def _metrics(port):
    with closing(HTTPConnection(LOOPBACK, port, timeout=PATIENCE_S)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        assert response.status == 200
        return response.read()
