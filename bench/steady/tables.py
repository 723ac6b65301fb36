"""The results of `python -m bench.steady` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import product
from typing import NamedTuple

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, mark, rounded, spaced, table
from bench.steady.cells import LANES, Cell

FILE = "steady.json"
#: Of the workloads that Kafka runs too: the words for them, and the main figure.
_COMPARED = {
    "ack": ("acknowledgement", "producer.p50"),
    "group": ("to a group", "consumer.p50"),
    "lone": ("a lone record to a group", "consumer.p50"),
}

_Figures = dict[str, float]


class Goal(NamedTuple):
    """A bound on one figure of a run, as a multiple of the same figure of another run."""

    title: str
    figure: str
    ours: tuple[Cell, str]
    theirs: tuple[Cell, str]
    bound: float
    #: The bound is on the difference, in seconds.
    additive: bool = False


def _goals() -> Iterator[Goal]:
    def beside(title: str, figure: str, cell: Cell, peer: str, bound: float) -> Iterator[Goal]:
        for lane in ("logd", "confluent"):
            yield Goal(title, figure, (cell, lane), (cell, peer), bound)

    for count in (10, 100, 1_000):
        cell = Cell("ack", 1, count)
        yield from beside("median wait, times Kafka's", "producer.p50", cell, "kafka", 2)
        yield from beside("p99 wait, times Kafka's", "producer.p99", cell, "kafka", 3)
    for count, (share, word) in product((100, 1_000), (("p50", "median"), ("p99", "p99"))):
        title = f"{word} wait, times synced Kafka's"
        yield from beside(title, f"producer.{share}", Cell("ack", 1, count), "kafka-sync", 0.5)
    for count in (100, 1_000):
        title = "median to a group, times Kafka's"
        yield from beside(title, "consumer.p50", Cell("group", 1, count), "kafka", 2)
    title = "three nodes: median wait, times Kafka's"
    yield from beside(title, "producer.p50", Cell("ack", 3, 100), "kafka", 3)
    for lane in ("logd", "confluent"):
        many, few = ((Cell("ack", 1, count), lane) for count in (1_000, 10))
        yield Goal("node's CPU, times that at 10 partitions", "server", many, few, 2)
    for count in (100, 1_000):
        ours, theirs = ((Cell("restart", 1, count), lane) for lane in ("logd", "baseline"))
        title = "start after `kill -9`, seconds more than the baseline"
        yield Goal(title, "start", ours, theirs, 2, additive=True)


GOALS = tuple(_goals())


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = medians(document), []
    for goal in GOALS:
        ours, theirs = (runs.get(cell.run_name(lane)) for cell, lane in (goal.ours, goal.theirs))
        if ours and theirs and theirs[goal.figure]:
            mine, other = ours[goal.figure], theirs[goal.figure]
            value = (mine - other) / 1e3 if goal.additive else mine / other
            cell, lane = goal.ours
            cells = judged(value, "≤", goal.bound, mark(ours, theirs))
            rows.append([goal.title, LANES[lane].label, spaced(cell.partitions), *cells])
    return goal_table(["Goal", "lane", "partitions"], rows)


def _waits(who: str) -> Callable[[_Figures], str]:
    return lambda found: (
        f"**{rounded(found[f'{who}.p50'])}**; {rounded(found[f'{who}.p99'])}{mark(found)}"
    )


def _cores(*names: str) -> Callable[[_Figures], str]:
    return lambda found: " + ".join(f"{found[name]:.2f}" for name in names)


_ALL_CORES = _cores("producer", "server", "consumer")
#: The workload, the title, and the text of a lane's figures. The first table is for users.
_TABLES: Sequence[tuple[str, str, Callable[[_Figures], str]]] = (
    ("ack", "Wait for the acknowledgement, ms", _waits("producer")),
    ("ack", "Producer + server CPU, cores", _cores("producer", "server")),
    ("group", "From the producer to a group, ms", _waits("consumer")),
    ("group", "Producer + server + consumer CPU, cores", _ALL_CORES),
    ("lone", "A lone record to a group, median ms", lambda f: rounded(f["consumer.p50"]) + mark(f)),
    ("jobs", "Wait of a job's `send`, ms", _waits("producer")),
    ("jobs", "From `send` to the handler, ms", _waits("consumer")),
    ("jobs", "Sender + server + worker CPU, cores", _ALL_CORES),
    ("idle-partitions", "CPU of all idle nodes, cores", lambda found: f"{found['server']:.3f}"),
    ("idle-queues", "CPU of all idle nodes, cores", lambda found: f"{found['server']:.3f}"),
    ("restart", "Serving again after `kill -9`, s", lambda found: f"{found['start'] / 1e3:.2f}"),
)


def _cells(runs: dict[str, _Figures], kind: str) -> dict[Cell, dict[str, _Figures]]:
    """The figures of one workload, by cell and then by lane."""
    cells: dict[Cell, dict[str, _Figures]] = {}
    for name, found in runs.items():
        its_kind, nodes, partitions, lane, *rate = name.split()
        if its_kind == kind:
            cells.setdefault(Cell(kind, *map(int, (nodes, partitions, *rate))), {})[lane] = found
    # The session's rate, then the lower ones in falling order.
    order = sorted(cells, key=lambda it: (it.nodes, it.partitions, bool(it.rate), -it.rate))
    return {cell: cells[cell] for cell in order}


def _size(cell: Cell) -> str:
    unit = ("queue" if cell.has_queues else "partition") + "s" * (cell.partitions > 1)
    rate = f", {spaced(cell.rate)} a second" * bool(cell.rate)
    return f"{cell.nodes} node{'s' * (cell.nodes > 1)}, {spaced(cell.partitions)} {unit}{rate}"


def _comparisons(runs: dict[str, _Figures]) -> Iterator[Comparison]:
    for kind, (about, figure) in _COMPARED.items():
        for cell, row in _cells(runs, kind).items():
            for lane, peer in product(("logd", "confluent"), ("kafka", "kafka-sync")):
                if lane in row and peer in row:
                    workload = f"{about}, {_size(cell)}, {LANES[lane].label}"
                    ours, theirs = row[lane][figure], row[peer][figure]
                    yield Comparison(workload, "ms", ours, LANES[peer].label, theirs)


def _table(
    runs: dict[str, _Figures], kind: str, title: str, text: Callable[[_Figures], str]
) -> str:
    cells = _cells(runs, kind)
    lanes = [lane for lane in LANES if any(lane in found for found in cells.values())]
    timed, rows = "ms" in title, []
    for cell, row in cells.items():
        steal = [f"{max(found['steal'] for found in row.values()):.1f}"] if timed else []
        rows.append(
            [_size(cell), *(text(row[lane]) if lane in row else "" for lane in lanes), *steal]
        )
    return table([title, *(LANES[lane].label for lane in lanes), *["steal time, %"] * timed], rows)


def results(document: Document) -> Sheet:
    runs, load = medians(document), document["load"]
    settings = "".join(f", `{name}={value}`" for name, value in load["config"].items())
    settings += ", with an idempotent confluent-kafka" if load.get("idempotent") else ""
    about = (
        f"{spaced(load['rate'])} records or {spaced(load['job_rate'])} jobs a second of "
        f"{spaced(load['size'])} B{settings}, in rounds of {load['seconds']:g} s. "
        "Two times are the **median** and p99."
    )
    tables = [_table(runs, *each) for each in _TABLES]
    restarts = {name: each for name, each in document["runs"].items() if name.startswith("restart")}
    if rounds := min(map(len, restarts.values()), default=0):
        about += (
            f"\nA restart follows {load['restart_mib']:g} MiB of values, "
            f"in {rounds} round{'s' * (rounds > 1)}."
        )
    if late := [found["late.p50"] for found in runs.values() if "late.p50" in found]:
        about += f"\nThe median record or job is sent {min(late):.2f} to {max(late):.2f} ms late."
    others = {name: each for name, each in document["runs"].items() if name not in restarts}
    document = {**document, "runs": others or restarts}
    return Sheet(document, about, tables, comparisons=list(_comparisons(runs)))
