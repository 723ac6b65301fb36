"""The settings of a queue and the options of its jobs, drawn from a seed."""

from __future__ import annotations

from logd_wire import WireRecord

#: Each has a chance to be set, and values.
_SETTINGS = {
    "queue.rate": (0.3, ("3/200ms", "5/s")),
    "queue.concurrency": (0.25, ("2", "4")),
    "queue.per_key": (0.4, ("1", "1", "2")),
    "queue.fair": (0.35, ("true",)),
    "queue.rate_per_key": (0.25, ("1/200ms", "2/s")),
    "queue.losses.max": (0.6, ("1", "2", "-1")),
    "queue.ttl.ms": (0.15, ("300", "3000")),
    "queue.keep_done": (0.7, ("0", "3", "700ms")),
    "queue.keep_failed": (0.3, ("0", "2", "2s")),
}
_OPTIONS = {
    "delay": (1, 40, 300, 300, 301, 900, 1_500, 2_500),
    "priority": (1, 2, 7),
    "ttl": (0, 100, 2_000),
    "id": ("a1", "a2", "a3", "b1", "b2"),
    "key": ("x", "y", "z"),
}


def draw_settings(rng):
    drawn = {name: rng.choice(of) for name, (chance, of) in _SETTINGS.items() if rng.chance(chance)}
    return {"queue": "true", **drawn}


def draw_options(rng):
    """Yield the options of one job after the other; times in milliseconds."""
    chances = {name: rng.choice((0, 0.2, 0.6)) for name in _OPTIONS} | {"key": 0.7}
    chances["delay"] *= 1.6
    while True:
        yield {name: rng.choice(of) for name, of in _OPTIONS.items() if rng.chance(chances[name])}


def record_of(index, at_ms, value, options):
    texts = {f"logd-{name}": str(each).encode() for name, each in options.items()}
    key = texts.pop("logd-key", None)
    return WireRecord(index, at_ms, key, value, tuple(texts.items()))


def draw_run(rng):
    """How many seconds a handler takes, and how it ends."""
    seconds = 0.002 + rng.random() * rng.choice((0, 0, 0.02, 0.2, 0.2, 1.5))
    return seconds, rng.choices(("done", "retried", "failed"), (6, 3, 1))[0]
