"""Gives BullMQ on Redis and on logd the same generated calls, and compares the jobs after each.

The generator and the comparison are in bullmq-logd/test/twin. Redis comes as for the benchmarks.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

from bench import install
from bench.servers.peers import start_redis
from tests.sim.seeds import parse_seeds
from tests.support.bullmq import PACKAGE, build
from tests.support.nodes import RealNode
from tools import npm
from tools.processes import Processes


def reports(seeds, steps, without):
    """One for each seed, as they end."""
    build()
    install.ensure("redis")
    with tempfile.TemporaryDirectory() as folder, RealNode(Path(folder, "logd")) as node:
        redis = Processes(Path(folder))
        try:
            port = start_redis(redis, "default", 1).rpartition(":")[2]
            words = [npm.NODE, PACKAGE / "test/twin/main.mts", str(steps), without]
            variables = os.environ | {"LOGD_BOOTSTRAP": node.address, "REDIS_PORT": port}
            command = [*words, *map(str, seeds)]
            with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE) as process:
                yield from map(json.loads, process.stdout)
            assert process.returncode == 0, "the comparison has crashed"
            assert "Traceback" not in node.log_path.read_text(), node.log_tail()
        finally:
            redis.stop()


def show_difference(report, without):
    print(f"seed {report['seed']} differs after its last step; it uses", *report["features"])
    for step in report["steps"]:
        print("   ", json.dumps(step))
    for system, found in report["difference"].items():
        for line in found if isinstance(found, list) else [found]:
            print(f"  {system}: {line}")
    options = f"--seeds {report['seed']} --steps {len(report['steps'])} --without '{without}'"
    print(f"  repeat it with: python -m {__spec__.name} {options}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=parse_seeds, default="0:8", help="such as 7, or 0:100")
    parser.add_argument("--steps", type=int, default=60, help="of each seed")
    parser.add_argument("--without", default="", help="features of steps.mts, with commas")
    arguments = parser.parse_args()
    steps, differing = Counter(), 0
    for report in reports(arguments.seeds, arguments.steps, arguments.without):
        steps.update(step.get("method", step["do"]) for step in report["steps"])
        if "difference" in report:
            differing += 1
            show_difference(report, arguments.without)
    print(f"{differing} of {len(arguments.seeds)} seeds differ; steps: {dict(steps.most_common())}")
    return int(differing > 0)


if __name__ == "__main__":
    sys.exit(main())
