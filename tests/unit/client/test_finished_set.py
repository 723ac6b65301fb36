"""The finished records in a commit's metadata, against a plain set of offsets."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_client import Record
from logd_client._core.consumer.finished_ahead import Committed, FinishedAhead
from logd_client._core.consumer.finished_set import FinishedSet, Scope
from logd_wire.commit_metadata import METADATA_BYTES_MAX

SCOPE = Scope("g", bytes(16), 0, 0, read_committed=True)
KEYS = {
    "none": lambda _: None,
    "few": lambda rng: rng.choice((None, b"", b"a", b"a", b"b")),
    "busy": lambda rng: b"1" if rng.random() < 0.1 else b"k%d" % rng.randrange(1000),
    "zipf": lambda rng: b"%d" % 10_000 ** rng.random(),
}


def record(offset, key=None, timestamp_ms=1_000, epoch=3):
    return Record("t", 0, offset, key, b"", (), timestamp_ms, epoch)


def log_with_gaps(rng, key_of):
    log, offset, epoch = [], rng.choice((0, 2**62)), -1
    for _ in range(400):
        offset += rng.choice((1, 1, 1, 2, 10**6))
        epoch += rng.random() < 0.02
        log.append(record(offset, key_of(rng), rng.randrange(-1, 2**41), epoch))
    return log


def text_of(log, unfinished):
    finished, kept = FinishedSet(0), {each.offset for each in unfinished}
    finished.take(log)
    finished.finish([each.offset for each in log if each.offset not in kept])
    return finished.text(SCOPE)


def run_for_a_while(rng, ahead, rest, *, keeps_key_order):
    """Takes some of `rest`, and returns the offsets that it finishes."""
    done, blocked = [], set()
    taken, chance = rest[: rng.randrange(150)], rng.choice((0.02, 0.5))
    for begin in range(0, len(taken), 20):
        batch = taken[begin : begin + 20]
        ahead.take(batch, next(each.offset for each in rest if each.offset not in done))
        for each in batch:
            if each.key not in blocked and rng.random() > chance:
                done.append(each.offset)
                ahead.finish([each.offset])
            elif keeps_key_order and each.key is not None:
                blocked.add(each.key)
    return done


@pytest.mark.parametrize("keys", KEYS)
@pytest.mark.parametrize("keeps_key_order", [True, False])
@given(seed=st.integers(0), steps=st.text("rrrhhhcots", min_size=10, max_size=30))
def test_readers_in_a_row_get_the_unfinished_records(keys, keeps_key_order, seed, steps):
    """The steps: run, hand over, compact, handle in order, truncate, seek."""
    rng = random.Random(seed)
    log, ahead = log_with_gaps(rng, KEYS[keys]), FinishedAhead()
    rest, done, is_exact = log, set(), keeps_key_order
    for step in steps:
        if not rest:
            break
        offset = rest[0].offset
        if step == "r":
            done.update(run_for_a_while(rng, ahead, rest, keeps_key_order=keeps_key_order))
            offset = min({each.offset for each in rest} - done, default=rest[-1].offset + 1)
        elif step == "h":
            scope, finished = SCOPE._replace(offset=offset), ahead.begin_commit()
            ahead = FinishedAhead()
            text = "" if finished is None else finished.text(scope)
            ahead.inherit(Committed.parse(text, scope), begins_there=True)
        elif step == "c":
            log = [each for each in log if rng.random() < 0.8]
        elif step == "o":
            offset = rng.choice(rest[:10]).offset + 1
        elif step == "t":
            cut, epoch = log.index(rng.choice(rest[:50])), log[-1].leader_epoch + 1
            log = log[:cut] + [each._replace(leader_epoch=epoch) for each in log[cut:]]
            done, is_exact = {each for each in done if each < log[cut].offset}, False
        else:
            ahead.forget()
            done, offset, is_exact = set(), rng.choice(log).offset, keeps_key_order
        fetched = [each for each in log if each.offset >= offset]
        rest = ahead.without_finished(fetched)
        unfinished = [each for each in fetched if each.offset not in done]
        assert rest == unfinished if is_exact else set(rest) >= set(unfinished)


@pytest.mark.parametrize(("keys", "count", "busy"), [("busy", 200_000, 1), ("zipf", 50_000, 32)])
def test_a_full_backlog_of_busy_keys_takes_little_room(keys, count, busy):
    rng, waiting = random.Random(1), {b"%d" % (n + 1) for n in range(busy)}
    log = [record(n, KEYS[keys](rng)) for n in range(count)]
    unfinished = [each for each in log if each.key in waiting]
    text = text_of(log, unfinished)
    assert len(unfinished) > 18_000 and len(text) < 400
    assert FinishedSet.parse(text, SCOPE).without_finished(log) == unfinished


def test_a_set_that_does_not_fit_loses_only_finished_records():
    log = [record(n) for n in range(60_000)]
    unfinished = random.Random(1).sample(log, 15_000)
    text = text_of(log, unfinished)
    rest = FinishedSet.parse(text, SCOPE).without_finished(log)
    assert len(text) <= METADATA_BYTES_MAX
    assert set(rest) > set(unfinished) and len(rest) < 50_000


@pytest.mark.parametrize("failing", [0.02, 0.2, 0.5, 0.9])
def test_a_set_is_crowded_while_it_still_fits(failing):
    rng, ahead, position = random.Random(1), FinishedAhead(), 0
    while not ahead.is_crowded(0, position):
        assert position < 200_000
        offsets = range(position, position := position + 500)
        ahead.take([record(n) for n in offsets], 0)
        ahead.finish([n for n in offsets if rng.random() > failing])
    assert len(ahead.records.unfinished) > 2_000
    assert FinishedSet.parse(ahead.records.text(SCOPE), SCOPE).end == ahead.records.end


@pytest.mark.parametrize("change", [{"epoch": 2}, {"epoch": 4}, {"timestamp_ms": 1_001}])
def test_records_that_replace_truncated_ones_are_not_finished(change):
    log = [record(n) for n in range(4)]
    finished = FinishedSet.parse(text_of(log, log[:1]), SCOPE)
    log[2] = record(2, **change)
    assert [each.offset for each in finished.without_finished(log)] == [0, 2, 3]


def test_a_text_counts_only_whole_and_with_its_own_commit():
    text = text_of([record(0), record(5)], [record(0)])
    assert FinishedSet.parse(text, SCOPE).end == 6
    for name, other in Scope("h", b"x" * 16, 1, 1, read_committed=False)._asdict().items():
        assert FinishedSet.parse(text, SCOPE._replace(**{name: other})) is None
    for damaged in (text + "é", text.replace(":1:", ":2:"), *(text[:n] for n in range(len(text)))):
        assert FinishedSet.parse(damaged, SCOPE) is None


def test_a_stored_text_keeps_its_meaning():
    log = [record(n, b"a" if n % 3 == 0 else None) for n in range(122)]
    text = "logd-finished:1:LaC/znicq3rR3gABjIyMDM0NMA7D4T/3jvIxAgDbOQ1i"
    rest = FinishedSet.parse(text, SCOPE).without_finished(log)
    assert [each.offset for each in rest] == [0, 1, *range(3, 122, 3)]
