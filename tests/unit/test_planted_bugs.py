"""Every bug planted into a copy of the source is seen by the tests that are there for it.

The consensus core, the simulations and the soak have tables of their own, beside their tests; the
compiled codec is built for each bug, in `tests/integration/codec`.
"""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from tests.acceptance import test_soak_planted as soak
from tests.sim import test_planted_bugs as node
from tests.sim.groups import test_group_planted as groups
from tests.sim.queues import test_flow_planted as flows
from tests.sim.queues import test_queue_planted as queues
from tests.sim.quorum import test_quorum_planted as quorum
from tests.sim.readers import test_reader_planted as readers
from tests.sim.replicas import test_replica_planted as replicas
from tests.support import (
    admin_mutants,
    codec_mutants,
    controller_mutants,
    fairness_mutants,
    group_driver_mutants,
    group_mutants,
    journal_mutants,
    replication_mutants,
    storage_mutants,
)
from tests.support.planting import ROOT, Mutant, Table

#: Each bug has one test. CI plants the first bug of each table.
QUICK = (
    controller_mutants.TABLE,
    fairness_mutants.TABLE,
    group_mutants.TABLE,
    group_driver_mutants.TABLE,
    replication_mutants.TABLE,
)
#: Whole files of tests look for a bug.
LONG = (admin_mutants.TABLE, journal_mutants.TABLE, storage_mutants.TABLE)
TABLES = (*QUICK, *LONG, codec_mutants.TABLE)


def bugs_of(tables: Iterable[Table], *, sample: bool = False) -> pytest.MarkDecorator:
    found = [
        pytest.param(
            table,
            mutant,
            id=f"{table.folder}: {mutant.name}",
            marks=[pytest.mark.proof] if sample and index else [],
        )
        for table in tables
        for index, mutant in enumerate(table.mutants)
    ]
    return pytest.mark.parametrize(("table", "mutant"), found)


@bugs_of(TABLES)
def test_the_anchor_is_there_once(table: Table, mutant: Mutant) -> None:
    text = (ROOT / table.file(mutant)).read_text()
    assert text.count(mutant.anchor) == 1
    assert mutant.anchor != mutant.planted
    assert (ROOT / table.test_of(mutant).partition("::")[0]).exists()


@pytest.mark.parametrize(
    "bug",
    [
        *node.BUGS,
        *groups.BUGS,
        *queues.BUGS,
        *flows.BUGS,
        *quorum.BUGS,
        *readers.BUGS,
        *replicas.BUGS,
        *soak.BUGS,
        soak.A_SCRAPE_LEAKS,
    ],
    ids=lambda bug: bug.name,
)
def test_the_anchor_of_a_bug_in_another_table_is_there_once(bug) -> None:
    assert (ROOT / bug.file).read_text().count(bug.anchor) == 1


@pytest.mark.parametrize("table", TABLES, ids=lambda each: each.folder)
def test_names_differ(table: Table) -> None:
    assert len({mutant.name for mutant in table.mutants}) == len(table.mutants)


@bugs_of(QUICK, sample=True)
def test_its_test_sees_a_bug(table: Table, mutant: Mutant) -> None:
    assert table.seen_by(mutant).startswith(table.test_of(mutant))


@pytest.mark.proof
@bugs_of(LONG)
def test_one_of_its_tests_sees_a_bug(table: Table, mutant: Mutant) -> None:
    assert table.seen_by(mutant)
