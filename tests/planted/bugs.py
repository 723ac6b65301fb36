"""The planted bugs: one for each main verdict of a checker.

If a change removes a quoted line, move the bug to the code that has taken over its rule.
"""

from tests.planted.planting import Bug


def simulation(module, seeds, faults=""):
    """Return the command that runs `seeds` until one fails."""
    return f"tests.sim.{module} --stop --seeds {seeds}" + (f" --faults {faults}" if faults else "")


def tests(file, keyword):
    """Return the command that runs the tests with `keyword` in their names until one fails."""
    # A short traceback quotes only the lines that raised, so a check that passed cannot match.
    return f"pytest -qx --tb=short --show-capture=no --basetemp=run tests/{file} -k {keyword}"


BUGS = (
    # One node. The tiers run the first two bugs.
    Bug(
        "a-frame-of-the-journal-is-not-synced",
        "logd/storage/journal.py",
        "self._into.file.sync()",
        "pass",
        simulation("run", "0:12", "reset"),
        "ack-before-sync",
    ),
    Bug(
        "a-retry-gets-a-new-sequence",
        "client/logd_client/_core/producer/sequences.py",
        "        if batch.sequence >= 0:\n            return True\n",
        "",
        simulation("run", "0:12", "reset,reset_before_ack"),
        "duplicate:",
    ),
    Bug(
        "a-new-batch-counts-as-a-retry",
        "logd/storage/producers.py",
        "batch.first_sequence == first and batch.last_sequence == last",
        "batch.first_sequence <= first",
        simulation("run", "0:12", "reset,reset_before_ack"),
        "misplaced-write:",
    ),
    Bug(
        "a-start-does-not-replay-the-journal",
        "logd/runtime/records/journal_checkpoints.py",
        "list(replay.logs)",
        "[]",
        simulation("run", "0:12", "power_loss"),
        "damage in",
    ),
    Bug(
        "the-ledger-is-ignored",
        "logd/storage/log_lifecycle.py",
        "durable_end=durable_end,",
        "durable_end=None,",
        simulation("run", "0:12", "kill"),
        "rot: ",
    ),
    Bug(
        "the-cleaner-forgets-the-newest-value-of-a-key",
        "logd/storage/cleaner/rewrite.py",
        "key is not None and get(key) <= at for",
        "key is not None and get(key) < at for",
        simulation("run", "0:12", "kill"),
        "compaction-lost",
    ),
    Bug(
        "the-cleaner-leaves-old-values-behind-a-delete",
        "logd/storage/cleaner/rewrite.py",
        "key is not None and get(key) <= at for",
        "key is not None and (get(key) <= at or at % 2) for",
        simulation("run", "0:12", "kill"),
        "compaction-resurrected",
    ),
    Bug(
        "retention-goes-by-the-wall-clock",
        "logd/runtime/replicas/reclaimer.py",
        "clear()\n        moment = self._steady.check()\n",
        "clear()\n        moment = Moment(self._clock.wall_ms())\n",
        simulation("run", "0:12", "wall_jump"),
        "retention-early",
    ),
    # Replicas
    Bug(
        "a-leader-commits-alone",
        "logd/replication/leader.py",
        "end_offset = min(end_offset, follower.end_offset)",
        "pass",
        simulation("replicas.run", "1000000:1000010", "slow_disk"),
        "ack-not-on-all",
    ),
    Bug(
        "a-drained-replica-leaves-too-early",
        "logd/metadata/reassignment.py",
        "leaving and len(isr) < max(1, min(situation.min_isr, len(target)))",
        "leaving and len(isr) < 1",
        simulation("replicas.run", "1000000:1000010", "drain,kill"),
        "moved-away-early",
    ),
    # The consensus core
    Bug(
        "vote-given-twice-in-a-term",
        "logd/consensus/election.py",
        "member.vote == candidate or (member.vote == NO_NODE and member.leader_id is None)",
        "member.leader_id is None",
        simulation("raft.run", "19:200"),
        "two votes|two leaders|its vote in term",
    ),
    Bug(
        "a-minority-elects",
        "logd/consensus/quorum.py",
        "return voters // 2 + 1",
        "return voters // 2",
        tests("sim/raft/test_small_scope.py", "elections"),
        "Violation: two leaders",
    ),
    Bug(
        "vote-without-a-look-at-the-log",
        "logd/consensus/election.py",
        "if not is_free or request.last < member.log.last:",
        "if not is_free:",
        simulation("raft.run", "1:100", "compact,crash"),
        "lacks what is committed|cuts committed entries",
    ),
    Bug(
        "a-leader-counts-what-it-has-not-saved",
        "logd/consensus/leader.py",
        "self._majority(member.log.stable_index, ",
        "self._majority(member.log.end_index, ",
        simulation("raft.run", "1:100"),
        "without a majority",
    ),
    Bug(
        "promises-leave-before-the-save",
        "logd/consensus/member.py",
        "after_save=_is_promise(body) or not self.is_durable",
        "after_save=not self.is_durable",
        simulation("raft.run", "0:100"),
        "a promise before it is durable",
    ),
    # The quorum
    Bug(
        "a-vote-is-not-stored",
        "logd/runtime/quorum/raft_store.py",
        "encode_hard_state(hard_state))",
        "encode_hard_state(replace(hard_state, vote=NO_NODE)))",
        simulation("quorum.run", "0:10", "crash,crash_at_step,cut"),
        "voted .* and starts with",
    ),
    Bug(
        "a-read-is-answered-without-a-round",
        "logd/runtime/quorum/consensus_driver.py",
        "        return await self._read_index(timeout_ms, patience_ms, lead_only=False)\n",
        "        return self._applied_index\n",
        simulation("quorum.run", "1000023:1000123", "cut,one_way,lossy"),
        "stale-read",
    ),
    Bug(
        "a-node-does-not-fence-itself",
        "logd/metadata/sessions.py",
        "return self._answered_ms + self._timing.session_ms",
        "return self._answered_ms + 4 * self._timing.session_ms",
        simulation("quorum.run", "1000002:1000030", "cut,one_way"),
        "serves although it is fenced",
    ),
    # Groups
    Bug(
        "a-member-reads-past-its-session",
        "client/logd_client/_core/consumer/fetcher.py",
        "if reader.hold or (state.lease is not None and state.lease.over()):",
        "if reader.hold:",
        simulation("groups.run", "0:10", "freeze,kill_member"),
        "delivered-not-owned|delivered-past-session",
    ),
    Bug(
        "unfinished-records-are-committed",
        "client/logd_client/_core/consumer/group_reading.py",
        "reader.tp: offset\n                for reader in self._readers(",
        "reader.tp: reader.position or 0\n                for reader in self._readers(",
        simulation("groups.run", "0:10", "leave"),
        "gap-below-commit",
    ),
    Bug(
        "a-seek-keeps-what-was-fetched",
        "client/logd_client/_core/consumer/fetcher.py",
        "        self.state.abandon(reader)\n        reader.move_to(offset)\n",
        "        reader.move_to(offset)\n",
        simulation("groups.run", "0:3", "seek"),
        "delivered-out-of-order",
    ),
    Bug(
        "answers-do-not-wait-for-the-commit",
        "logd/runtime/machines/driver.py",
        "await shield(last)",
        "await asyncio.sleep(0)",
        simulation("groups.run", "0:10", "lose_slow_coordinator,leave,kill_member"),
        "commit-lost",
    ),
    # Transactions
    Bug(
        "a-commit-does-not-wait-for-its-records",
        "client/logd_client/_engine/transactional.py",
        "await self.flush()",
        "pass",
        simulation("transactions.run", "1000000:1000050", "late_batches"),
        "lost-commit",
    ),
    Bug(
        "no-transaction-times-out",
        "logd/transactions/machine.py",
        "if deadline_ms <= now_ms and name not in self._owed:",
        "if False:",
        simulation("transactions.run", "1000000:1000050", "kill_client"),
        "stable-end-hangs",
    ),
    Bug(
        "readers-are-not-told-of-aborts",
        "logd/runtime/records/fetch_session.py",
        "view.aborted(offset, next_offset) if subscription.committed else ()",
        "()",
        simulation("transactions.run", "1000015:1000065", "reset"),
        "aborted-read",
    ),
    Bug(
        "a-new-instance-is-not-told-of-the-last-transaction",
        "logd/transactions/machine.py",
        "wall_ms, Initialized(entry.producer, entry.last))",
        "wall_ms, Initialized(entry.producer, None))",
        simulation("transactions.run", "1000000:1000050", "kill_client"),
        "untrue-answer",
    ),
    Bug(
        "a-member-starts-from-offsets-that-are-not-stable",
        "client/logd_client/_engine/consumer/group_offsets.py",
        "require_stable=True",
        "require_stable=False",
        simulation("transactions.run", "1000053:1000253", "stall_markers"),
        "counted-twice",
    ),
    # Readers
    Bug(
        "a-fetch-keeps-the-right-that-it-began-with",
        "logd/node/poller.py",
        "self._refuse_revoked(news)",
        "pass",
        simulation("readers.run", "0:12", "revoke"),
        "no-right: kafka",
    ),
    Bug(
        "a-read-is-shared-across-ends",
        "logd/runtime/records/shared_reads.py",
        "key = view, offset, end",
        "key = view, offset",
        simulation("readers.run", "0:12", "revoke"),
        "early-read",
    ),
    Bug(
        "a-read-is-shared-across-partitions",
        "logd/runtime/records/shared_reads.py",
        "key = view, offset, end",
        "key = partition.topic, offset, end",
        simulation("readers.run", "0:12", "recreate"),
        "foreign-bytes",
    ),
    # Queues
    Bug(
        "jobs-of-one-key-start-together",
        "logd/queues/key_search.py",
        "self._per_key - self._waiting.busy.get(key, 0)",
        "self._per_key",
        simulation("queues.run", "0:50"),
        r"\bout-of-order: ",
    ),
    Bug(
        "a-chunk-of-timers-becomes-due-with-its-first-job",
        "logd/queues/sorted_pairs.py",
        "bisect_right(chunk.firsts, first - chunk.first_base)",
        "len(chunk) * (chunk.pair(0)[0] <= first)",
        simulation("queues.run", "0:50"),
        r"\bearly: ",
    ),
    Bug(
        "concurrency-limits-each-turn",
        "logd/queues/queue.py",
        "config.concurrency - state.leased",
        "config.concurrency",
        simulation("queues.run", "0:50"),
        r"\bconcurrency: ",
    ),
    Bug(
        "a-lease-is-answered-before-its-commit",
        "logd/runtime/queues/dispatcher.py",
        "[0][0] <= self._committed",
        "[0][0] <= self._appended",
        simulation("queues.run", "0:50"),
        r"\brun-without-lease: ",
    ),
    Bug(
        "an-answer-is-not-repeated",
        "client/logd_client/_core/jobs/work_session.py",
        "self._sent_answers() | self._answers",
        "self._answers",
        simulation("queues.run", "0:50"),
        r"\brun-forgotten: ",
    ),
    Bug(
        "retention-deletes-live-jobs",
        "logd/storage/retention.py",
        "next_offset > bounds.needed_from",
        "False",
        simulation("queues.run_nodes", "0:50"),
        r"\b(record-lost|turn-twice|queue-broken): ",
    ),
    # Schedules and flows
    Bug(
        "a-missed-tick-is-added-in-spite-of-skip",
        "logd/runtime/queues/schedules.py",
        "0 if timing.skips_missed else",
        "0 if False else",
        simulation("queues.run_flows", "0:50"),
        r"\bwrong-tick: ",
    ),
    Bug(
        "the-children-of-a-dropped-flow-are-sent",
        "logd/queues/arrivals.py",
        "else root in state.alive:",
        "else True:",
        simulation("queues.run_flows", "0:50"),
        r"\bflow-in-part: ",
    ),
    Bug(
        "a-parent-does-not-wait-for-the-retry-of-a-child",
        "logd/queues/flows.py",
        "policy == _FAIL or (policy == _WAIT and outcome is not Outcome.DISCARDED)",
        "policy == _FAIL",
        simulation("queues.run_flows", "0:50"),
        r"\bstarted-early: ",
    ),
    Bug(
        "a-cursor-lies-before-its-event",
        "logd/queues/events.py",
        "turn.number, first + index + 1)",
        "turn.number, first + index)",
        simulation("queues.run_flows", "0:50"),
        r"\bevent-gap: ",
    ),
    # Fair shares
    Bug(
        "a-connection-starves",
        "logd/fairness/fair_queue.py",
        "oldest is not None and",
        "False and",
        tests("sim/fairness/test_fair_shares.py", "no_connection_starves"),
        "AssertionError: .* starves",
    ),
    # Crashes at every file operation
    Bug(
        "an-unsynced-frame-is-acknowledged",
        "logd/storage/journal.py",
        "self._into.file.sync()",
        "pass",
        tests("sim/journal/test_journal_crashes.py", "a_truncation"),
        "AssertionError: acknowledged and lost",
    ),
    Bug(
        "replay-restores-truncated-records",
        "logd/storage/replay.py",
        "frame.sequence < floors.get(key, 0)",
        "False",
        tests("sim/journal/test_journal_crashes.py", "a_truncation"),
        "AssertionError: removed and back",
    ),
    # The soak, on real nodes
    Bug(
        "retention-takes-new-records",
        "logd/storage/retention.py",
        "return max(stamp_ms, moment.trusted_since_ms)",
        "return 0",
        tests("acceptance/test_soak.py", "outlast_a_kill"),
        r"assert found\.keys\(\) >= |a copy is missing",
    ),
    Bug(
        "a-transaction-copies-twice",
        "client/logd_client/_consumer/units.py",
        "return handler",
        "return lambda each: (handler(each), handler(each))",
        tests("acceptance/test_soak.py", "outlast_a_kill"),
        "an order has two copies",
    ),
)
