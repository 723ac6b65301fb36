"""A month of the real `create` and pruning, between a simulated cluster and a simulated bucket."""

from __future__ import annotations

from logd.backups.folder import manifest_key
from logd.backups.thinning import DAYS
from tests.support.simulated_backups import SimulatedBackups

MINUTES_A_DAY = 1_440
RETENTION_DAYS = 7


def report(partitions: int) -> None:
    """Each partition gets 4 kB a minute. Counts and sizes are the highest of a day's hours."""
    backups = SimulatedBackups(partitions, 4_000, retained=RETENTION_DAYS * MINUTES_A_DAY)
    store = backups.store
    print("| Day | Objects | Backups | Manifest, kB | Stored, MB | Requests a run | kB a run |")
    print("| --- " * 7 + "|")
    for day in range(1, 32):
        store.requests = store.moved_bytes = 0
        hours = []
        for _ in range(24):
            for _ in range(60):
                newest = backups.run(days=DAYS)
            sizes = {key: len(data) for key, data in store.objects.items()}
            kept = sum(key.startswith("backups/") for key in sizes)
            manifest = sizes[manifest_key(newest.number)]
            hours.append((len(sizes), kept, manifest / 1e3, sum(sizes.values()) / 1e6))
        means = store.requests / MINUTES_A_DAY, store.moved_bytes / MINUTES_A_DAY / 1e3
        row = (day, *map(max, zip(*hours, strict=True)), *means)
        print("".join(f"| {each:.0f} " for each in row) + "|", flush=True)
    for number in backups.folder.numbers():
        backups.check(backups.folder.load(number))
