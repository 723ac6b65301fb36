"""One session: starts servers, lets the runs of their clients take turns, keeps every result."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path

from bench import install
from bench.figures import Figures, figures_of
from bench.fleet import Fleet, setup_of
from bench.grid import LANES, Group, Lane
from bench.runner import Say
from bench.runs import Document, RunError, Running, run_lanes
from bench.warm_up import WarmUp
from tools.processes import ServerError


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
                running.processes.settle()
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
        """Uncounted rounds until the JVM has compiled this work and gets no faster; their figures.

        A paced run has a fixed rate, so its figure is records for a second of server CPU.
        Other servers need no more than the warm-up with which every run starts.
        """
        if lane.system != "kafka":
            return []
        kind = (group.compression, bool(group.rate))
        if kind in running.warm_ups:
            return running.warm_ups[kind]
        warm_up = WarmUp()
        rounds = running.warm_ups[kind] = warm_up.rounds
        end = time.monotonic() + group.warm_up_limit
        while time.monotonic() < end:
            # The JVM compiles what is called often, so the first rounds make many small requests.
            hurried = len(rounds) < 2 + group.nodes and len(running.warm_ups) == 1
            linger_ms = min(group.linger_ms, 2) if hurried else group.linger_ms
            (result,) = run_lanes(replace(group, linger_ms=linger_ms), [lane], running)
            phases = result["send"], result["read"]
            per = "server_cpu_seconds" if group.rate else "seconds"
            rates = [round(phase["records"] / phase[per]) for phase in phases]
            warm_up.add(*rates, compiling=Figures("", phases[:1]).compiling)
            self._say("  warming Kafka: " + "  ".join(map(_in_words, phases)))
            if warm_up.is_over and not hurried:
                return rounds
        self._skip(f"  {group.name}: Kafka's warm-up reached its limit, {group.warm_up_limit:g} s")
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
    return f"{phase['records_per_second']:>9,}/s ({Figures('', [phase]).cpu} us)"


def medians_of(documents: Sequence[Document], group: str, phase: str) -> dict[str, float]:
    """Lane name -> median of records a second in one phase of a group."""
    return {name: each.rate for name, each in figures_of(documents, group, phase).items()}
