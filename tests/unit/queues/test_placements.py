"""Notes, amendments, placements and minutes, beside a plain list and beside replays of the log."""

from hypothesis import given
from hypothesis import strategies as st

from logd.model.queue_config import QueueConfig
from logd.model.work import JobNote, JobRetry, WorkAttach, WorkRequest
from logd.queues import checkpoint, listing
from logd.queues.arrivals import Amendment, Options
from logd.queues.events import EventCursor, events_in
from logd.queues.minutes import Minutes
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import JobState
from logd.runtime.queues import codec


def essence(state):
    waiting = listing.page(state, JobState.WAITING, None, 1_000)
    minutes = state.minutes_kept, state.done_minutes, state.failed_minutes
    return list(waiting), state.placements, vars(state.revisions), state.woken, minutes


class Leader:
    """A queue with one session. Each turn is checked against a replay and a checkpoint."""

    def __init__(self):
        self.queue, self.replica, self.now_ms, self.end = Queue(QueueConfig()), State(), 1, 0
        self.session = self.queue.attach(WorkAttach(b"", 0, 1, 1, 3_600_000), WorkRequest(1), 1, 1)
        self.events = []

    def add(self, **options):
        self.queue.arrive(self.end, Options(1, **options), self.now_ms)
        self.end += 1
        return self.end - 1

    def say(self, **frame):
        frame = WorkRequest(1, self.queue.state.lease, **frame)
        self.queue.on_frame(self.session, frame, self.now_ms, self.now_ms)
        return self.turn()

    def turn(self):
        state = self.queue.state
        self.queue.advance(self.now_ms, self.now_ms)
        turns, replies = self.queue.flush(everything=True)
        checkpoint.restore(restored := State(), self._pieces())
        for turn in turns:
            self.replica.replay(codec.decode_turn(codec.encode_turn(turn, self.now_ms)))
            for each in (state, self.replica, restored):
                each.placed(turn.number, self.end)
            self.events += [each for each, _ in events_in(turn, 0, EventCursor(0, 0))]
            self.end += 1
            self.queue.pass_over(self.end)
        assert essence(self.replica) == essence(restored) == essence(state)
        return [offset for reply in replies.values() for offset in reply.offsets]

    def _pieces(self):
        return list(checkpoint.dump(self.queue.state))

    def waiting(self):
        """Page by page, so that each cursor is used."""
        found, cursor = [], None
        while page := listing.page(self.queue.state, JobState.WAITING, cursor, 2):
            found, cursor = found + [job.offset for job in page.values()], list(page)[-1]
        return found

    def needed(self):
        return set(checkpoint.needed_by(self._pieces()).offsets)


ACTIONS = st.sampled_from(["add", "add front", "delay", "retry", "move", "settle", "wait"])


@given(st.lists(st.tuples(ACTIONS, st.integers(0, 2), st.sampled_from(["front", "back"]))))
def test_jobs_wait_in_the_order_of_a_plain_list(actions):
    leader, line, delayed, ranks = Leader(), [], [], {}

    def put(offset, where):
        line.insert(0 if where == "front" else len(line), offset)
        line.sort(key=ranks.get)

    for action, number, where in actions:
        if action.startswith("add"):
            asked = action[4:]
            offset = leader.add(ranks=[number], placements={0: asked} if asked else None)
            ranks[offset] = number
            put(offset, asked)
        elif action == "delay":
            offset = leader.add(delays=[3 - number], placements={0: "later"})
            ranks[offset] = 0
            delayed.append((3 - number, offset))
        elif action == "wait":
            leader.now_ms += 3
            for _, offset in sorted(delayed):
                put(offset, "back")
            delayed.clear()
        elif action == "move" and line:
            put(offset := line.pop(number % len(line)), where)
            leader.queue.annotate([JobNote(offset, placement=where)], leader.now_ms)
        elif line:
            offset = line.pop(0)
            assert leader.say(pull=1) == [offset]
            if action == "retry":
                leader.say(retried=(JobRetry(offset),), notes=(JobNote(offset, b"n", where),))
                put(offset, where)
            else:
                leader.say(settled=(offset,))
        leader.turn()
        assert leader.waiting() == line
        counts = [sum(ranks[offset] == rank for offset in line) for rank in range(3)]
        assert leader.queue.state.waiting.count_by_priority(range(3)) == counts


def test_only_a_job_that_asks_for_it_has_an_event_when_it_is_due():
    leader = Leader()
    _, asking = leader.add(delays=[5]), leader.add(delays=[5], placements={0: "later"})
    leader.now_ms += 5
    leader.turn()
    due = [(each.at_ms, each.offset, each.reason) for each in leader.events if each.kind == "due"]
    assert due == [(6, asking, "delayed")]


def test_the_log_keeps_the_latest_amendment_and_note_until_their_job_is_gone():
    leader = Leader()
    job = leader.add()
    for _ in range(2):
        amendment = leader.add(roles={0: Amendment(job)})
        leader.queue.annotate([JobNote(job, b"note")], leader.now_ms)
        leader.turn()
    assert leader.needed() == {job, amendment, amendment + 1}
    assert leader.queue.state.revisions_of([job]) == {job: (amendment, amendment + 1, None)}
    leader.queue.discard([job], leader.now_ms)
    leader.add(roles={0: Amendment(job)})
    leader.turn()
    assert leader.needed() == set()


def test_a_worker_cannot_leave_a_note_on_a_job_that_it_does_not_hold():
    leader = Leader()
    held, other = leader.add(), leader.add()
    leader.say(pull=1)
    leader.say(retried=(JobRetry(held),), notes=(JobNote(other, b"note", "front"),))
    assert (leader.waiting(), leader.queue.state.revisions.notes) == ([held, other], {})


def test_the_jobs_of_a_key_keep_their_order():
    leader = Leader()
    jobs = [leader.add(keys=[7], placements={0: "front"}) for _ in range(3)]
    assert leader.waiting() == jobs


def test_ends_are_counted_by_minute_once_that_is_asked_for():
    leader = Leader()
    for minute in (0, 1, 1, 2, 2, 2, 5):
        leader.now_ms = minute * 60_000 + 1
        leader.add()
        leader.say(settled=tuple(leader.say(pull=1)))
        leader.queue.measure(3)
    found = leader.queue.state.done_minutes
    assert (found.total, found.total_before, list(found.counts)) == (6, 5, [3, 0, 0])
    assert leader.queue.state.failed_minutes == Minutes()
