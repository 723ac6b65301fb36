/* Acknowledges gathered runs, and moves the high watermark while the leader's machine rests.
 *
 * `Partition.settle` and `PartitionLeader._advanced` are the definition. The in-sync set cannot
 * change during a rest, because only the machine proposes that, and news of it wakes it. */

#include "tails.h"

/* Whether a transaction may hold readers back at the high watermark. */
static int has_transactions(const tail *it)
{
    PyObject *log = PyObject_GetAttr((PyObject *)it->owner, names.log);
    PyObject *all = log == NULL ? NULL : PyObject_GetAttr(log, names.transactions);
    PyObject *open = all == NULL ? NULL : PyObject_GetAttr(all, names.by_producer);
    const int result = open == NULL || PyObject_IsTrue(open)
                       || get_number(all, names.last_marker) >= it->owner->high_watermark;
    Py_XDECREF(open);
    Py_XDECREF(all);
    Py_XDECREF(log);
    return result;
}

static int show_committed(tail *it)
{
    if (it->cursors == NULL)
        return 0;
    if (it->has_terms && (it->terms.read_epoch < 0 || has_transactions(it)))
        it->has_terms = 0;
    return PyErr_Occurred() ? -1 : touch_cursors(it);
}

int note_watchers(tail *it)
{
    if (!it->is_watched)
        return 0;
    return collect(it->all->calls, PyObject_GetAttr((PyObject *)it->owner, names.committed));
}

int enlist(tail *it, PyObject *list, PyObject *on_first)
{
    if (!PyList_GET_SIZE(list) && call_later(it->all, on_first) < 0)
        return -1;
    return PyList_Append(list, (PyObject *)it);
}

int note_due(tail *it, follower *to)
{
    if (to->sent_end != to->end_offset)
        return 0;
    shipper *by = to->shipper;
    if (to->end_offset < it->shipped_end)
        return to->is_due ? 0 : (to->is_due = 1, enlist(it, by->due, by->on_due));
    if (to->told_high_watermark < it->owner->high_watermark)
        return to->has_news ? 0 : (to->has_news = 1, enlist(it, by->news, by->on_news));
    return 0;
}

int note_shippable(tail *it)
{
    const int64_t before = it->shipped_end;
    it->shipped_end = it->next_offset;
    EACH_FOLLOWER(each, it) {
        if (each->end_offset >= before)
            each->caught_up_ms = it->all->monotonic_ms;
        if (note_due(it, each) < 0)
            return -1;
    }
    return 0;
}

static int settle(tail *it, run *durable, int skips_all_acks, settling *given)
{
    const int64_t outcome[OUTCOME_NUMBERS] = {
        [BASE_OFFSET] = durable->base_offset,
        [LEADER_EPOCH] = durable->leader_epoch,
        [APPEND_TIME] = durable->append_ms + it->all->calendar_offset_ms,
        [SYNCED] = durable->is_synced,
        [REPLICAS] = it->terms.in_sync,
        [LOG_START_OFFSET] = it->terms.start_offset,
        [LOG_APPEND_TIME] = -1,
    };
    return settle_run(durable, outcome, NULL, skips_all_acks, given);
}

int settle_durable(tail *it, run *durable, settling *given)
{
    if (need_terms(it) < 0 || count_traffic(given, it->traffic, durable) < 0)
        return -1;
    if (settle(it, durable, durable->next_offset > it->owner->high_watermark, given) < 0)
        return -1;
    shed_answered(durable);
    if (!durable->unanswered)
        return 0;
    /* A run from Python's queue may be answered after a later one of the same frame. */
    Py_ssize_t at = PyList_GET_SIZE(it->waiting);
    while (at && ((run *)PyList_GET_ITEM(it->waiting, at - 1))->next_offset > durable->next_offset)
        at--;
    return PyList_Insert(it->waiting, at, (PyObject *)durable);
}

int note_committed(tail *it, settling *given)
{
    if (show_committed(it) < 0)
        return -1;
    Py_ssize_t count = 0;
    for (; count < PyList_GET_SIZE(it->waiting); count++) {
        run *each = (run *)PyList_GET_ITEM(it->waiting, count);
        if (each->next_offset > it->owner->high_watermark)
            break;
        if (settle(it, each, 0, given) < 0)
            return -1;
    }
    return count ? PyList_SetSlice(it->waiting, 0, count, NULL) : 0;
}

int advance(tail *it, settling *given)
{
    int64_t end_offset = it->own_end;
    EACH_FOLLOWER(each, it)
        end_offset = Py_MIN(end_offset, each->end_offset);
    if (end_offset <= it->owner->high_watermark)
        return 0;
    it->owner->high_watermark = end_offset;
    if (note_committed(it, given) < 0)
        return -1;
    EACH_FOLLOWER(each, it)
        if (note_due(it, each) < 0)
            return -1;
    return note_watchers(it);
}
