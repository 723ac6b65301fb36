"""The queue of one peer: its bounds, what is dropped first, and how messages become frames."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from logd.consensus.log_types import Entry, LogPoint
from logd.consensus.messages import AppendRequest, Body, HeartbeatRequest
from logd.model.ids import LogIndex, Term
from logd.rpc.peers.send_queue import APART, CONNECTED, FRAME, SendQueue, SendQueueLimits, size_of

SMALL = SendQueueLimits(10, 1_000)


def heartbeat(number: int) -> HeartbeatRequest:
    return HeartbeatRequest(Term(1), LogIndex(0), number)


def append(index: int, *entries: tuple[bytes, ...]) -> AppendRequest:
    made, at = [], index
    for payloads in entries:
        made.append(Entry(LogIndex(at), Term(1), payloads))
        at += len(payloads)
    return AppendRequest(Term(1), LogPoint(Term(1), LogIndex(index)), tuple(made), LogIndex(3))


def taken(send_queue: SendQueue) -> list[Body]:
    """All that waits, frame after frame."""
    found: list[Body] = []
    while frame := send_queue.take():
        found += frame
    return found


def test_what_is_put_comes_out_in_order() -> None:
    send_queue = SendQueue(CONNECTED)
    bodies: list[Body] = [
        heartbeat(at) if at % 2 else append(at, (b"x" * at,)) for at in range(100)
    ]
    for body in bodies:
        send_queue.put(body)
    assert len(send_queue) == 100
    assert taken(send_queue) == bodies
    assert (len(send_queue), send_queue.bytes, send_queue.dropped) == (0, 0, 0)
    assert send_queue.take() == []


def test_the_oldest_entries_go_first() -> None:
    send_queue = SendQueue(SMALL)
    send_queue.put(heartbeat(0))
    for at in range(5):
        send_queue.put(append(at, (bytes(300),)))
    assert send_queue.bytes <= 1_000
    assert send_queue.dropped == 3
    waiting = taken(send_queue)
    assert waiting == [heartbeat(0), append(3, (bytes(300),)), append(4, (bytes(300),))]


def test_without_entries_the_oldest_messages_go() -> None:
    send_queue = SendQueue(SMALL)
    for number in range(25):
        send_queue.put(heartbeat(number))
    assert taken(send_queue) == [heartbeat(number) for number in range(15, 25)]


def test_appends_without_entries_are_ordinary_messages() -> None:
    send_queue = SendQueue(SendQueueLimits(2, 1_000))
    send_queue.put(append(1))
    send_queue.put(append(2, (b"x",)))
    send_queue.put(append(3))
    assert taken(send_queue) == [append(1), append(3)]


def test_one_message_may_always_wait() -> None:
    send_queue = SendQueue(SMALL)
    send_queue.put(append(0, (bytes(5_000),)))
    assert len(send_queue) == 1
    send_queue.put(heartbeat(1))
    assert taken(send_queue) == [heartbeat(1)]


def test_a_smaller_limit_drops_at_once() -> None:
    send_queue = SendQueue(CONNECTED)
    for number in range(500):
        send_queue.put(heartbeat(number))
    send_queue.limit(APART)
    assert taken(send_queue) == [heartbeat(number) for number in range(484, 500)]


def test_a_frame_ends_when_it_is_large() -> None:
    send_queue = SendQueue(CONNECTED)
    for at in range(5):
        send_queue.put(append(at, (bytes(FRAME.bytes // 2),)))
    assert [len(send_queue.take()) for _ in range(4)] == [2, 2, 1, 0]


def test_an_append_with_very_many_entries_becomes_several_that_follow_each_other() -> None:
    send_queue = SendQueue(CONNECTED)
    body = append(7, *[(b"a", b"b")] * 30_000)
    send_queue.put(body)
    parts = taken(send_queue)
    assert len(parts) > 3
    entries: list[Entry] = []
    at = body.previous
    for part in parts:
        assert isinstance(part, AppendRequest)
        assert size_of(part).values <= FRAME.values + 16
        assert (part.previous, part.term, part.commit_index) == (at, body.term, body.commit_index)
        entries += part.entries
        at = LogPoint(part.entries[-1].term, part.entries[-1].next_index)
    assert tuple(entries) == body.entries


def test_one_entry_with_very_many_payloads_stays_whole() -> None:
    send_queue = SendQueue(CONNECTED)
    body = append(7, (b"a",) * 100_000, (b"b",))
    send_queue.put(body)
    assert [len(part.entries) for part in taken(send_queue) if isinstance(part, AppendRequest)] == [
        1,
        1,
    ]


steps = st.lists(
    st.one_of(
        st.integers(0, 400).map(lambda size: ("append", size)),
        st.just(("heartbeat", 0)),
        st.just(("take", 0)),
        st.sampled_from([("limit", 3), ("limit", 10)]),
    ),
    max_size=60,
)


@given(steps)
def test_an_outbox_holds_no_more_than_its_limits_and_keeps_the_order(
    plan: list[tuple[str, int]],
) -> None:
    limits = SMALL
    send_queue, put, out = SendQueue(limits), 0, []
    for number, (what, size) in enumerate(plan):
        match what:
            case "append":
                send_queue.put(append(number, (bytes(size),)))
                put += 1
            case "heartbeat":
                send_queue.put(heartbeat(number))
                put += 1
            case "take":
                out += send_queue.take()
            case _:
                limits = SendQueueLimits(size, 100 * size)
                send_queue.limit(limits)
        assert len(send_queue) <= limits.messages_max
        assert send_queue.bytes <= limits.bytes_max or len(send_queue) == 1
    out += taken(send_queue)
    numbers = [each.round if isinstance(each, HeartbeatRequest) else _index(each) for each in out]
    assert numbers == sorted(set(numbers))
    assert len(out) + send_queue.dropped == put
    assert send_queue.bytes == 0


def _index(body: Body) -> int:
    assert isinstance(body, AppendRequest)
    return body.previous.index
