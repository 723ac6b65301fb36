"""What the soak's processes hold over time, and whether that stays level."""

import json
import os
import time
from collections import defaultdict
from contextlib import closing, suppress
from http.client import HTTPConnection
from statistics import fmean

from tests.support.needs import PSUTIL_IS_HIDDEN, need_psutil
from tests.support.quorum import PATIENCE_S

#: The share by which the mean of the run's last quarter may exceed that of the quarter before.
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
        #: process -> the most bytes of mapped files that were resident.
        self._mapped_max = defaultdict(int)

    def sample(self):
        found = {name: self._of_process(name, each.pid) for name, each in self.processes.items()}
        for number, node in self.cluster.nodes.items():
            sizes = list(_sizes(node.data_dir))
            found[f"node {number}"] = self._of_process(f"node {number}", node.pid) | {
                "disk use, MiB": sum(sizes) / 2**20,
                "files": len(sizes),
                "lines of /metrics": _metrics(node.admin_address).count(b"\n"),
            }
        for process, values in found.items():
            for resource, value in values.items():
                self.series[process, resource].append(value)
        with (self.cluster.folder / "resources.jsonl").open("a") as file:
            print(json.dumps({"time": round(time.time()), **found}), file=file)

    def _of_process(self, name, pid):
        if PSUTIL_IS_HIDDEN:
            return {}
        process = need_psutil().Process(pid)
        memory = process.memory_info()
        # Mapped files count at their peak, because the kernel may drop their pages at any time.
        # Only Linux reports them.
        mapped = getattr(memory, "shared", 0)
        self._mapped_max[name] = max(self._mapped_max[name], mapped)
        return {
            "memory, MiB": (memory.rss - mapped + self._mapped_max[name]) / 2**20,
            "descriptors": process.num_fds(),
            "threads": process.num_threads(),
        }


def last_quarters(values):
    """The means of the third and the fourth quarter."""
    quarter = len(values) // 4
    return fmean(values[-2 * quarter : -quarter]), fmean(values[-quarter:])


def growing(series):
    """The series that are not level, each with its last quarters."""
    means = {name: last_quarters(values) for name, values in series.items()}
    return {
        (process, resource): (third, fourth)
        for (process, resource), (third, fourth) in means.items()
        if fourth > third * (1 + GROWTH_MAX[resource])
    }


def _sizes(folder):
    for parent, folders, files in os.walk(folder):
        for name in (*folders, *files):
            with suppress(FileNotFoundError):
                yield os.lstat(f"{parent}/{name}").st_blocks * 512


def _metrics(address):
    with closing(HTTPConnection(address, timeout=PATIENCE_S)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        assert response.status == 200
        return response.read()
