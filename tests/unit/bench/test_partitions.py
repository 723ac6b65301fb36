"""The plan, the check of the groups and the tables of `python -m bench.partitions`."""

import json
from dataclasses import asdict

import pytest

from bench.fleet import Fleet
from bench.interpreters import ROOT
from bench.partitions import tables
from bench.partitions.__main__ import arguments_of, plan_of
from bench.partitions.groups import checked
from bench.partitions.plan import Load
from bench.partitions.reader import Member, report
from bench.partitions.rig import Rig
from bench.publish import publish_part
from bench.runner import new_document
from bench.runs import RunError
from bench.servers.peers import SYSTEMS
from tests.unit.bench.pages import DETAILS, copy_pages

ROUND = dict.fromkeys(("rate", "p50", "p99", "cpu", "server", "load", "mib", "steal"), 1)
#: Each with its partition, its offset and its due time in ns.
RECORDS = [(0, 0, 1_000_000), (0, 1, 2_000_000), (1, 0, 3_000_000)]


def planned(words, baseline=None):
    arguments = arguments_of(words.split())
    arguments.baseline = baseline
    plan = plan_of(arguments)
    assert all(run.setup.system in SYSTEMS for runs in plan for run in runs)
    return {runs[0].name.rpartition(" ")[0]: " ".join(it.system for it in runs) for runs in plan}


def document_of(runs, **load):
    filled = {name: [ROUND | figures] for name, figures in runs.items()}
    return new_document(load=asdict(Load(**load)), seconds=2) | {"runs": filled}


def verdicts(runs, **load):
    rows = tables.goals(document_of(runs, **load)).splitlines()[2:]
    return [row[2:-2].split(" | ")[-2:] for row in rows]


def report_of(records):
    member = Member()
    member.fields = lambda record: (*record[:2], b"x" + record[2].to_bytes(8))
    member.polls = [(5_000_000, records)]
    return report([member])


def test_the_rows_with_goals_run_on_the_systems_that_have_them():
    with_groups = [f"{row}@{rate} 1" for row in ("librdkafka", "java") for rate in (5000, 15000)]
    assert planned("", baseline=ROOT) == {
        **dict.fromkeys(("few 1", "many 1", *with_groups), "logd kafka baseline"),
        **dict.fromkeys(
            ("quiet 1", "quiet-same-id 1", "own@5000 1", "own@15000 1"), "logd baseline"
        ),
        **dict.fromkeys(("few 3", "many 3", "librdkafka@5000 3", "frozen@1000 5"), "logd baseline"),
    }
    assert planned("--only java --nodes 3 --rates 700") == {"java@700 3": "logd"}


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--system baseline", "needs --baseline"),
        ("--baseline no-such-commit", "is no commit"),
        ("--only few own --system kafka", "cannot run own"),
        ("--only frozen --nodes 3", "cannot run frozen"),
    ],
)
def test_what_cannot_run_is_refused(words, said, capsys):
    with pytest.raises(SystemExit):
        arguments_of(words.split())
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    "read",
    [
        RECORDS[:2],
        [*RECORDS, RECORDS[0]],
        [*RECORDS[:2], RECORDS[0]],
        [*RECORDS[:2], (2, 0, 3_000_000)],
        [*RECORDS[:2], (1, 1, 3_000_000)],
    ],
)
def test_each_group_must_read_exactly_the_acknowledged_records(read):
    whole = report_of(RECORDS)
    assert checked([whole, report_of(RECORDS[::-1])], 3, whole["digest"])["delivery.p50"] == 3
    with pytest.raises(RunError, match="a group has read"):
        checked([whole, report_of(read)], 3, whole["digest"])


def test_goals_are_ratios_and_hold_only_for_their_load():
    runs = {
        "few 1 logd": {"rate": 24},
        "few 1 kafka": {"rate": 10},
        "own@5000 1 logd": {"cpu": 4},
        "own@5000 1 baseline": {"cpu": 10},
        "own@6000 1 logd": {},
        "own@6000 1 baseline": {},
    }
    other = "no goal for this load"
    assert verdicts(runs) == [["2.40", "MISSED"], ["0.40", "met"], ["1.00", other]]
    assert {verdict for _, verdict in verdicts(runs, groups=1)} == {other}
    assert "| Kafka | 2.40 | 1.00 |" in tables.ratios(document_of(runs))


def test_the_page_gets_the_figures_and_no_baseline(tmp_path):
    copy_pages(tmp_path)
    rates = {"many 1 logd": 12_345, "many 1 kafka": 23_456, "many 1 baseline": 765_432}
    document = document_of({name: {"rate": rate} for name, rate in rates.items()})
    (tmp_path / tables.FILE).write_text(json.dumps(document))
    publish_part("partitions", tmp_path, tmp_path)
    page = (tmp_path / DETAILS).read_text()
    assert "| The highest rate, 1 000 partitions | logd | 12 000 |" in page
    assert "-readers) | The highest rate, 1 000 partitions | Kafka |" in page
    assert "770 000" not in page


class FleetWithoutProcesses(Fleet):
    """A fleet whose servers are only their folders."""

    def _start(self, setup, running):
        running.address = "127.0.0.1:1"


class RigWithoutLoad(Rig):
    """A rig whose turns tell which cluster they freeze."""

    def _connect(self, run):
        pass

    def _trial(self, run, seconds):
        return {}

    def _rest(self, run):
        pass

    def _with_frozen(self, run):
        return {"folder": self._sides[run.setup].processes.folder}


def test_no_cluster_is_frozen_more_than_five_times(tmp_path):
    rig = RigWithoutLoad(FleetWithoutProcesses(tmp_path, None), Load(), 1, 1, "")
    ((run,),) = plan_of(arguments_of(["--only", "frozen"]))
    rig.prepare(run, print)
    frozen = [rig.measure(run)["folder"] for _ in range(11)]
    assert [frozen.count(folder) for folder in dict.fromkeys(frozen)] == [5, 5, 1]
    assert list(tmp_path.iterdir()) == [frozen[-1]]
