"""What backups cost: `python -m bench.backups`.

cost      requests, bytes and memory for 1 MB more, on 1 GB and 10 GB; 5 minutes, 21 GB of disk
month     objects and manifest during a simulated month at one run a minute; 5 minutes
producer  what a producer loses beside `--every 10s`; 80 seconds

`cost` and `producer` need root, for a network namespace, and `minio` on the PATH.
"""

from __future__ import annotations

import tempfile
from pathlib import Path

from bench.backups import cost, month, producer
from bench.runner import at_least, parser_of


def main() -> None:
    parser = parser_of("bench.backups", __doc__, rounds=3, out=False)
    add = parser.add_argument
    add("--only", choices=("cost", "month", "producer"), help="default: all three")
    add("--megabytes", type=at_least(1), default=1_000, help="the smaller backup; default: 1000")
    add("--partitions", type=at_least(1), default=4, help="default: 4")
    add("--load", choices=producer.LOADS, default="single", help="of the producer; default: single")
    add("--data-dir", type=Path, help="where the node and the bucket put their data")
    arguments = parser.parse_args()
    if arguments.only in (None, "cost"):
        with tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder:
            cost.report(Path(folder), arguments.megabytes, arguments.partitions)
    if arguments.only in (None, "month"):
        month.report(arguments.partitions)
    if arguments.only in (None, "producer"):
        with tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder:
            producer.report(Path(folder), arguments.load, arguments.partitions, arguments.rounds)


if __name__ == "__main__":
    main()
