"""Bugs to be planted into what joins the groups' machine to its log, each with its test.

`python -m tests.support.group_driver_mutants [NAME ...]` says what sees each of them.
"""

from __future__ import annotations

import sys

from tests.support.planting import Mutant, Table

_UNIT = "tests/unit/runtime/test_group_driver.py"
_COUNTER = "tests/unit/runtime/test_machine_driver.py"
_NODES = "tests/integration/runtime/test_groups.py"

MUTANTS = (
    Mutant(
        "reply-before-the-commit",
        "machines/driver",
        "                await shield(last)\n",
        "                await asyncio.sleep(0)\n",
        f"{_UNIT}::test_replies_refusals_and_reads_wait_until_what_they_stand_on_is_committed",
    ),
    Mutant(
        "refusal-before-the-commit",
        "machines/driver",
        "        except LogdError:\n            await self._committed(machine)\n",
        "        except LogdError:\n",
        f"{_UNIT}::test_replies_refusals_and_reads_wait_until_what_they_stand_on_is_committed",
    ),
    Mutant(
        "loaded-before-the-end-is-committed",
        "machines/driver",
        "lambda: self.partition.high_watermark < end_offset or not",
        "lambda: not",
        f"{_UNIT}::test_nothing_is_loaded_before_all_of_the_log_is_committed",
    ),
    Mutant(
        "machine-kept-after-a-failed-append",
        "machines/driver",
        "        if failure is not None and self._machine is machine:\n",
        "        if failure is not None and self._machine is None:\n",
        f"{_UNIT}::test_after_a_failed_append_the_log_decides",
    ),
    Mutant(
        "machine-kept-after-a-refused-append",
        "machines/driver",
        "            self._append_failed(error)\n",
        "",
        f"{_UNIT}::test_a_tick_that_cannot_append_is_made_up_for",
    ),
    Mutant(
        "loaded-again-and-again",
        "machines/driver",
        "                await self._pause_until(begun_ms + RETRY_MS)\n",
        "",
        f"{_UNIT}::test_what_fails_again_and_again_is_not_loaded_again_and_again",
    ),
    Mutant(
        "answers-out-of-service",
        "machines/driver",
        "        if not self._context.serving():\n            raise self._loading(",
        "        if not self.leads:\n            raise self._loading(",
        f"{_UNIT}::test_a_node_out_of_service_answers_nothing_and_begins_anew",
    ),
    Mutant(
        "sessions-go-on-out-of-service",
        "machines/driver",
        "            if machine is not None:\n                self._unload(",
        "            if machine is None:\n                self._unload(",
        f"{_UNIT}::test_a_node_out_of_service_answers_nothing_and_begins_anew",
    ),
    Mutant(
        "kept-answers-never-released",
        "groups/driver",
        "        self._parked.look(machine, records)\n",
        "        pass\n",
        f"{_NODES}::test_a_planned_leave_hands_over_at_once",
    ),
    Mutant(
        "a-leave-is-no-news",
        "groups/parked_heartbeats",
        "        case Forgotten() if not isinstance(record.key, OffsetKey | PendingKey):\n"
        "            return record.key.group_id\n",
        "        case Forgotten():\n            return ''\n",
        f"{_UNIT}::test_everything_that_moves_partitions_is_news",
    ),
    Mutant(
        "first-record-of-a-chunk-skipped",
        "machines/log",
        "(batches, (position, start), _Row",
        "(batches, (position, start := start + 1), _Row",
        f"{_UNIT}::test_nothing_is_loaded_before_all_of_the_log_is_committed",
    ),
    Mutant(
        "batches-lose-what-did-not-fit",
        "machines/log",
        "            some, room = [], BATCH_BYTES\n",
        "            some, room = [], BATCH_BYTES\n            continue\n",
        f"{_UNIT}::test_a_decision_that_no_batch_holds_is_several",
    ),
    Mutant(
        "made-with-fewer-replicas",
        "machines/internal_topic",
        "        if 2 * in_service <= replicas:\n",
        "        replicas = min(replicas, in_service)\n        if in_service < 1:\n",
        f"{_NODES}::test_groups_wait_for_a_majority_of_the_nodes_that_keep_them",
    ),
    Mutant(
        "commits-beyond-the-end",
        "groups/coordinator",
        "            if each.offset > self._bounds.own_end(partition):\n",
        "            if each.offset < self._bounds.own_end(partition):\n",
        f"{_NODES}::test_offsets_that_cannot_be_are_refused_one_by_one",
    ),
    Mutant(
        "lag-from-the-latest-append",
        "records/log_bounds",
        "    return max(min(header.base_timestamp, latest_ms), earliest_ms)\n",
        "    return latest_ms\n",
        f"{_NODES}::test_the_lag_is_told_in_records_and_in_time_by_whoever_leads",
    ),
    Mutant(
        "producers-send-control-batches",
        "records/partition",
        "acks: int, own: bool = False",
        "acks: int, own: bool = True",
        f"{_COUNTER}::test_only_decisions_may_be_control_batches",
    ),
    Mutant(
        "duplicates-told-as-written",
        "records/disk_operations",
        "if not result.duplicate:",
        "if result:",
        f"{_COUNTER}::test_duplicates_and_refused_batches_are_not_told",
    ),
)

TABLE = Table("logd/runtime", MUTANTS, "tests/unit/runtime")

if __name__ == "__main__":
    sys.exit(TABLE.main())
