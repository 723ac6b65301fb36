"""A session's results as Markdown tables and one chart."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bench.figures import NOTES, Document, Figures, distinct, figures_of
from bench.grid import LANES
from bench.plots import bars
from bench.sheet import Comparison, commits_of, lost_rows, table, two_digits

#: Phase -> lane -> the head of its column.
_COLUMNS = {
    "send": {
        "logd-each": "`send`",
        "logd-aio": "asyncio `send`",
        "logd-bulk": "`send_many`",
        "confluent": "Kafka `produce`",
        "aiokafka": "aiokafka",
    },
    "read": {
        "logd-each": "iteration",
        "logd-aio": "`async for`",
        "logd-bulk": "`getmany`",
        "confluent-each": "Kafka `poll`",
        "confluent": "Kafka `consume`",
        "aiokafka": "aiokafka",
    },
}
#: A peer's calls that handle many records; they compare with `send_many` and `getmany`.
_BULK_CALLS = ("consume", "send_batch", "xadd", "xread", "fetch", "java")
_TLS = ("logd-tls", "logd-bulk")
#: Lanes that differ in one thing and have a table of their own: its title, the head of each lane
#: that it shows, and that of their ratio. Kafka's figures are in the tables of `_COLUMNS`.
_PAIRS = {
    ("confluent-logd", "confluent"): ("confluent-kafka", ("on logd",), "ratio to Kafka"),
    _TLS: ("TLS and login", ("secured", "plaintext"), "ratio"),
}
_NO_PEERS = ("logd", "logd-kafka", "logd-tls", "baseline")
_PEER_HEADS = ["Workload", "Faster peer", "Unit", "the peer", "logd"]


def _cell(found: Figures | None) -> str:
    return f"**{two_digits(found.rate / 1e3)}** ({found.cpu})" if found else ""


def _titles(documents: Sequence[Document], *, paced: bool) -> dict[str, str]:
    return {
        d["group"]["name"]: d["group"]["title"]
        for d in documents
        if bool(d["task"]["rate"]) == paced
    }


def _rates(documents: Sequence[Document], phase: str) -> str:
    rows = []
    for group, title in _titles(documents, paced=False).items():
        lanes = figures_of(documents, group, phase)
        if set(lanes) == set(_TLS):
            continue
        rounds = min(len(each.rounds) for each in lanes.values())
        rows.append([title, str(rounds), *(_cell(lanes.get(lane)) for lane in _COLUMNS[phase])])
    word = "Writing" if phase == "send" else "Reading"
    return table([word, "rounds", *_COLUMNS[phase].values()], rows)


def _pair(documents: Sequence[Document], pair: tuple[str, str]) -> str:
    (name, shown, ratio), lane = _PAIRS[pair], LANES[pair[0]]
    rows = []
    for group, title in _titles(documents, paced=False).items():
        cells: list[str] = []
        for phase in _COLUMNS:
            ours, theirs = map(figures_of(documents, group, phase).get, pair)
            if ours and theirs:
                rounds = str(len(ours.rounds))
                cells += map(_cell, (ours, theirs)[: len(shown)])
                cells.append(f"{ours.rate / theirs.rate:.2f}")
        if cells:
            rows.append([title, rounds, *cells])
    first, *rest = *shown, ratio
    heads = [f"`{lane.send}` {first}", *rest, f"`{lane.read}` {first}", *rest]
    return table([name, "rounds", *heads], rows)


def _other_peers(documents: Sequence[Document]) -> str:
    rows = [
        [LANES[lane].label, title, _cell(sent), _cell(figures_of(documents, group, "read")[lane])]
        for group, title in _titles(documents, paced=False).items()
        for lane, sent in figures_of(documents, group, "send").items()
        if lane not in (*_COLUMNS["read"], *dict(_PAIRS.keys()))
    ]
    return table(["Others", "workload", "writing", "reading"], rows, labels=2)


def _latencies(documents: Sequence[Document]) -> Iterator[str]:
    for group, title in _titles(documents, paced=True).items():
        sent = figures_of(documents, group, "send")
        rows = [
            [
                LANES[lane].client + " ‡" * sent[lane].compiling,
                str(len(each.rounds)),
                *(f"{each.latency_ms(p):.1f}" for p in ("p50", "p99")),
            ]
            for lane, each in figures_of(documents, group, "read").items()
        ]
        yield table([title, "rounds", "p50, ms", "p99, ms"], rows)


def _memory(documents: Sequence[Document]) -> str:
    rows = []
    for phase, heads in _COLUMNS.items():
        short, long = (figures_of(documents, name, phase) for name in ("everyday", "everyday-long"))
        rows += [
            [heads[lane], f"{short[lane].added_mib:.0f}", f"{long[lane].added_mib:.0f}"]
            for lane in long
            if lane in short
        ]
    return table(["Peak memory that the client adds, MiB", "everyday", "ten times as long"], rows)


def _framed(documents: Sequence[Document], tables: Sequence[str]) -> str:
    """The tables between their machine and the notes on their marks."""
    machine, versions = documents[0]["machine"], documents[0]["versions"]
    clients = {name: version for d in documents for name, version in d["send"]["client"].items()}
    parts = [
        f"{machine['cores']} cores of {machine['processor']}, shared by clients and servers; "
        f"{machine['memory_bytes'] / 2**30:.0f} GiB; load {machine['load_1m']} at the start.\n"
        f"CPython {versions['python']}, uvloop {versions.get('uvloop', 'not installed')}, "
        f"Kafka {versions['kafka']}, "
        + ", ".join(f"{name} {version}" for name, version in sorted(clients.items()))
        + f"; {commits_of(*documents)}.\n"
        + "Medians in **thousands of records a second** (client + server CPU, µs per record).",
        *tables,
        *(note for mark, note in NOTES.items() if mark in "".join(tables)),
    ]
    return "\n\n".join(filter(None, parts))


def results(documents: Sequence[Document]) -> str:
    """The rates, the latencies and the memory."""
    tables = [
        *(_rates(documents, phase) for phase in _COLUMNS),
        *(_pair(documents, pair) for pair in _PAIRS),
        _other_peers(documents),
        *_latencies(documents),
        _memory(documents),
    ]
    return _framed(documents, tables)


def comparisons(documents: Sequence[Document]) -> list[Comparison]:
    """Every call of a peer beside our call of the same kind, and beside the same call on logd."""
    found = {}
    for paced in (False, True):
        for group, title in _titles(documents, paced=paced).items():
            for phase in ("read",) if paced else _COLUMNS:
                for ours, theirs in _rivals(
                    figures_of(documents, group, phase), phase, paced=paced
                ):
                    mine, other = (
                        it.latency_ms("p50") if paced else it.rate / 1e3 for it in (ours, theirs)
                    )
                    workload, unit = f"{title}: {ours.label}", "ms" if paced else "1 000 a second"
                    found[workload, theirs.label] = Comparison(
                        workload, unit, mine, theirs.label, other
                    )
    return list(found.values())


def _rivals(
    lanes: dict[str, Figures], phase: str, *, paced: bool
) -> Iterator[tuple[Figures, Figures]]:
    """The figures of logd and of a peer, for each pair of lanes that compare."""
    for name, theirs in lanes.items():
        if LANES[name].system not in _NO_PEERS:
            is_bulk = getattr(LANES[name], phase) in _BULK_CALLS and not paced
            like = "logd-aio" if name == "aiokafka" else "logd-bulk" if is_bulk else "logd-each"
            yield from ((lanes[ours], theirs) for ours in (like, f"{name}-logd") if ours in lanes)


def faster_peers(documents: Sequence[Document]) -> str:
    text = table(_PEER_HEADS, list(lost_rows(comparisons(documents))), labels=3)
    return text or "In the runs above, no peer is faster than logd."


def headline(documents: Sequence[Document]) -> str:
    """The README's sentence. Raises KeyError when a lane of it was not measured."""
    sent, read = (figures_of(documents, "everyday", phase) for phase in _COLUMNS)
    send, produce, iterate, poll = (
        two_digits(lanes[name].rate)
        for lanes in (sent, read)
        for name in ("logd-each", "confluent-each")
    )
    theirs = sent["confluent-each"], read["confluent-each"]
    hampered = any(each.idle or each.compiling for each in theirs)
    commits = commits_of(*(each for each in documents if each["group"]["name"] == "everyday"))
    caveat = "\nThis run understates Kafka, which was waiting or not fully warm." * hampered
    return (
        f"**Speed:** on {documents[0]['machine']['cores']} shared cores, one node takes {send} "
        "records a second from Python's `send` (JSON of\n100 to 500 bytes, with key, headers and "
        f"delivery callback), and a consumer group iterates over {iterate}.\nKafka with a tuned "
        f"confluent-kafka reaches {produce} and {poll}. Both servers run as shipped: logd syncs\n"
        f"to disk before every acknowledgement, Kafka does not. Measured at {commits}.{caveat}"
    )


def chart(documents: Sequence[Document]) -> str:
    """The everyday workload on one node, as SVG."""
    rows = [
        (f"{each.label} ({word})", each.rate, *each.spread)
        for phase, word in (("send", "write"), ("read", "read"))
        for each in distinct(figures_of(documents, "everyday", phase))
    ]
    return bars("Everyday workload, one node: records a second (median and range)", rows) + "\n"


def summary(documents: Sequence[Document]) -> str:
    """The text of summary.md."""
    parts = [results(documents), faster_peers(documents)] if documents else []
    return "\n\n".join(parts) + "\n"
