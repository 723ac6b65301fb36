/* Appends ordinary batches to a log by way of its tail, and writes their entry of the journal.
 *
 * `GrowingLog.append` and `append_stored` are the definition. Nothing changes until all batches
 * are known to continue the log. */

#include "tails.h"

/* More than `JOURNALED_BYTES_MAX` is taken in batches so small that their number costs most. */
enum { MEAN_BYTES_MAX = 4 * 1024, CONTROL_BIT = 0x20 };

void disarm(tail *it)
{
    Py_CLEAR(it->log);
    Py_CLEAR(it->end.segment);
    Py_CLEAR(it->end.producers);
    Py_CLEAR(it->end.open_transactions);
}

/* 1: `end` holds; 0: the next batch may do more than continue the log. */
static int arm(tail *it, int is_journaled)
{
    if (it->log != NULL && it->is_journaled == is_journaled && it->log->_version == it->version)
        return 1;
    disarm(it);
    PyObject *log = counters_in(it->owner, names.log, &log_counters_type);
    PyObject *mode = is_journaled ? Py_True : Py_False;
    const int64_t version = log == NULL ? 0 : ((log_counters *)log)->_version;
    PyObject *end = log == NULL ? NULL : PyObject_CallMethodOneArg(log, names.tail_end, mode);
    if (end != NULL && end != Py_None && read_log_end(end, &it->end) == 0) {
        it->log = (log_counters *)Py_NewRef(log);
        Py_INCREF(it->end.segment);
        Py_INCREF(it->end.producers);
        Py_INCREF(it->end.open_transactions);
        it->is_journaled = (char)is_journaled;
        it->version = version;
    }
    Py_XDECREF(end);
    Py_XDECREF(log);
    return PyErr_Occurred() ? -1 : it->log != NULL;
}

/* Has the next checkpoint sync the segment, from its present end on. */
static int track(tail *it)
{
    if (it->end.segment->journaled_in == it->all->journal_file)
        return 0;
    return called(PyObject_CallOneArg(it->all->track, (PyObject *)it->owner));
}

/* Copies the batches into memory, and stamps them there. Returns where they begin. */
static const uint8_t *store(tail *it, span batches, int64_t append_ms)
{
    uint8_t *const stored = memcpy(it->bytes.at + it->bytes.size, batches.at, (size_t)batches.size);
    for (int64_t at = 0; at < batches.size; at += size_of(stored + at)) {
        uint8_t *batch = stored + at;
        const uint32_t position = (uint32_t)(it->end.segment->size + at);
        const mark made = {it->next_offset, append_ms, position, it->all->trims};
        *mark_at(it, marks_count(it)) = made;
        it->marks.size += sizeof(mark);
        it->next_offset = stamp(batch, it->next_offset, &it->end);
        if (get_be(batch + ATTRIBUTES_AT, 2) & CONTROL_BIT
            || signed_at(batch + COUNT_AT, 4) != offsets_of(batch))
            it->plain_offset = it->next_offset;
    }
    it->bytes.size += (size_t)batches.size;
    it->all->owed_bytes += batches.size;
    return stored;
}

static int add_entry(tail *it, span stored, PyObject *source)
{
    tails *all = it->all;
    uint8_t *to = reserve(&all->entries, ENTRY_BYTES + (size_t)stored.size);
    uint8_t *place = to == NULL ? NULL : reserve(&all->unsynced, sizeof(unsynced));
    if (place == NULL)
        return -1;
    memcpy(to, it->key_bytes, KEY_BYTES);
    put_be(to + KEY_BYTES, (uint64_t)it->end.base_offset, 8);
    put_be(to + KEY_BYTES + 8, (uint64_t)it->end.segment->size, 8);
    put_be(to + KEY_BYTES + 16, (uint64_t)it->next_offset, 8);
    put_be(to + KEY_BYTES + 24, (uint64_t)stored.size, 4);
    memcpy(to + ENTRY_BYTES, stored.at, (size_t)stored.size);
    all->entries.size += ENTRY_BYTES + (size_t)stored.size;
    all->room -= ENTRY_BYTES + stored.size;
    *(unsynced *)place = (unsynced){(tail *)Py_NewRef(it), Py_XNewRef(source), it->next_offset};
    all->unsynced.size += sizeof(unsynced);
    return 0;
}

/* Other threads may read the log meanwhile, so its end moves last. None of them has this tail
 * forget its memory, because it is not blocked. */
static int count_all(tail *it, span stored, int64_t append_ms)
{
    if (count_batches(&it->end, stored, append_ms) < 0)
        return -1;
    it->log->written_end = it->end.segment->next_offset;
    count_change(it, it->log);
    return 0;
}

static int append(tail *it, span batches, int is_copy, int64_t now_ms, PyObject *source)
{
    tails *all = it->all;
    const segment_counters *to = it->end.segment;
    continuing run;
    if (!batches.size || (it->is_journaled && ENTRY_BYTES + batches.size > all->room)
        || !begin_check(&run, &it->end, is_copy, now_ms, batches.size / FIXED_BYTES))
        return 0;
    while (run.size < batches.size)
        if (!continues(&run, (span){batches.at + run.size, batches.size - run.size}))
            return PyErr_Occurred() ? -1 : 0;
    if (displaces_any(&run) || run.size > Py_MAX(JOURNALED_BYTES_MAX, run.count * MEAN_BYTES_MAX))
        return 0;
    if (it->is_journaled && track(it) < 0)
        return -1;
    const int has_memory = reserve_memory(it, (size_t)batches.size, (size_t)run.count);
    if (has_memory <= 0)
        return has_memory;
    const int64_t append_ms = Py_MAX(now_ms, to->last_append_ms);
    const span stored = {store(it, batches, append_ms), batches.size};
    it->appended_from = to->next_offset;
    all->new_producers += run.new_producers;
    all->appended_batches += run.count;
    if (it->is_journaled && add_entry(it, stored, source) < 0)
        return -1;
    return count_all(it, stored, append_ms) < 0 ? -1 : 1;
}

static int begin(tail *it, int is_journaled)
{
    if (require(it->all->is_committing, "a tail appends only during a commit") < 0)
        return -1;
    return arm(it, is_journaled);
}

int append_produced(tail *it, span batches, int64_t leader_epoch, int is_journaled,
                    PyObject *source)
{
    const int is_armed = begin(it, is_journaled);
    if (is_armed <= 0 || leader_epoch != it->end.leader_epoch)
        return Py_MIN(is_armed, 0);
    return append(it, batches, 0, it->all->now_ms, source);
}

int append_gathered(tail *it, run *gathered, int is_journaled, PyObject *source)
{
    const span batches = {gathered->data.at, (Py_ssize_t)gathered->data.size};
    const int result = append_produced(it, batches, gathered->leader_epoch, is_journaled, source);
    if (result > 0) {
        gathered->is_synced = (char)is_journaled;
        gathered->base_offset = it->appended_from;
        gathered->next_offset = it->next_offset;
        gathered->append_ms = it->end.segment->last_append_ms;
    }
    return result;
}

int append_copied(tail *it, span batches, int64_t append_ms, int is_journaled, PyObject *source)
{
    const int is_armed = begin(it, is_journaled);
    if (is_armed <= 0)
        return is_armed;
    return append(it, batches, 1, append_ms < 0 ? it->all->now_ms : append_ms, source);
}
