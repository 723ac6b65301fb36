"""One session: starts servers, lets the runs of their clients take turns, keeps every result."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from statistics import median

from bench import install
from bench.fleet import Fleet, setup_of
from bench.grid import LANES, Group, Lane
from bench.runs import Document, RunError, Running, run_lanes
from bench.servers.process import ServerError

Say = Callable[[str], None]

_WARM_ROUNDS_MAX = 10
_WARM_SECONDS = 2.0
_RISE = 1.05


def still_rising(rounds: Sequence[Sequence[float]]) -> bool:
    """Whether any figure of the last round is clearly above its best in the rounds before."""
    if len(rounds) < 2:
        return True
    return any(last > _RISE * max(before) for *before, last in zip(*rounds, strict=True))


def turns_of(group: Group) -> list[list[Lane]]:
    """The group's lanes; those that differ only in how they read share a turn."""
    turns: dict[object, list[Lane]] = {}
    for lane in (LANES[name] for name in group.lanes):
        turns.setdefault((lane.system, lane.driver, lane.send), []).append(lane)
    return list(turns.values())


class Session:
    """All runs of one call of the bench; each result goes to a file of its own at once."""

    def __init__(self, out: Path, fleet: Fleet, facts: Document, say: Say) -> None:
        self.documents: list[Document] = []
        self.skipped: list[str] = []
        self._out, self._fleet, self._facts, self._say = out, fleet, facts, say

    def run(self, groups: Sequence[Group]) -> None:
        for group in groups:
            self._say(f"{group.name}: {group.title}")
            rate = self._rate_of(group)
            if rate is None:
                self._skip(f"{group.name}: there is no rate to take a share of")
            else:
                self._run_group(replace(group, rate=rate))

    def _run_group(self, group: Group) -> None:
        servers = self._servers(group)
        turns = [lanes for lanes in turns_of(group) if lanes[0].system in servers]
        for number in range(1, group.rounds + 1):
            for lanes in list(turns):
                running = servers[lanes[0].system]
                try:
                    warm_up = self._warm(group, lanes[0], running)
                    results = run_lanes(group, lanes, running)
                except RunError as error:
                    turns.remove(lanes)
                    self._skip(f"  {group.name}, {lanes[0].label}: FAILED, {error}")
                    continue
                server = {"server_settings": running.processes.settings, "warm_up": warm_up}
                for lane, result in zip(lanes, results, strict=True):
                    self._keep(group, lane, number, result | server)

    def _servers(self, group: Group) -> dict[str, Running]:
        """By system; those that cannot be had are missing, and it is said."""
        setups = dict.fromkeys(setup_of(group, LANES[name].system) for name in group.lanes)
        self._fleet.keep_only(setups)
        found = {}
        for setup in setups:
            try:
                found[setup.system] = self._fleet.get(setup)
            except (install.NotToBeHadError, ServerError, OSError) as error:
                self._skip(f"  {setup.system}: SKIPPED, {error}")
        return found

    def _warm(self, group: Group, lane: Lane, running: Running) -> list[list[float]]:
        """Uncounted rounds until the JVM gets no faster at this kind of work; their figures.

        A paced run has a fixed rate, so its figure is records for a second of server CPU.
        Other servers need no more than the warm-up with which every run starts.
        """
        if lane.system != "kafka":
            return []
        kind = (group.compression, group.partitions >= 100, bool(group.rate))
        rounds = running.warm_ups.setdefault(kind, [])
        while still_rising(rounds) and len(rounds) < _WARM_ROUNDS_MAX:
            (result,) = run_lanes(replace(group, seconds=_WARM_SECONDS), [lane], running)
            per = "server_cpu_seconds" if group.rate else "seconds"
            rounds.append([round(result[p]["records"] / result[p][per]) for p in ("send", "read")])
            self._say("  warming Kafka: {:,} and {:,}".format(*rounds[-1]))
            if len(rounds) == _WARM_ROUNDS_MAX and still_rising(rounds):
                self._skip(f"  {group.name}: Kafka's rate still rose when its warm-up ended")
        return rounds

    def _skip(self, text: str) -> None:
        self.skipped.append(text.strip())
        self._say(text)

    def _rate_of(self, group: Group) -> float | None:
        """Records a second of a paced group, 0 when it is not; None when it cannot be known."""
        if group.rate >= 0:
            return group.rate
        medians = medians_of(self.documents, group.rate_of, "send").values()
        return -group.rate * min(medians) if medians else None

    def _keep(self, group: Group, lane: Lane, number: int, result: Document) -> None:
        document = {
            "group": asdict(group),
            "lane": asdict(lane),
            "round": number,
            **result,
            **self._facts,
        }
        self.documents.append(document)
        path = self._out / f"{group.name}.{lane.name}.{number}.json"
        path.write_text(json.dumps(document, indent=1) + "\n")
        rates = (f"{phase} {_in_words(result[phase])}" for phase in ("send", "read"))
        latency = result["read"]["latency_ms"]
        words = "".join(f", {q} {latency[q]:.2f} ms" for q in ("p50", "p99")) if latency else ""
        self._say(f"  {number} {lane.label:50} {'  '.join(rates)}{words}")


def _in_words(phase: Document) -> str:
    """The rate, and client + server CPU for each record."""
    client, server = (
        1e6 * phase[f"{side}_cpu_seconds"] / phase["records"] for side in ("client", "server")
    )
    return f"{phase['records_per_second']:>9,}/s ({client:.2f} + {server:.2f} us)"


def medians_of(documents: Sequence[Document], group: str, phase: str) -> dict[str, float]:
    """Lane name -> median of records a second in one phase of a group."""
    found: dict[str, list[float]] = {}
    for document in documents:
        if document["group"]["name"] == group:
            rate = document[phase]["records_per_second"]
            found.setdefault(document["lane"]["name"], []).append(rate)
    return {name: median(rates) for name, rates in found.items()}
