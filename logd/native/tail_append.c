/* Appends ordinary batches to a log by way of its tail, and writes their entry of the journal.
 *
 * `GrowingLog.append` and `append_stored` are the definition. Nothing changes until all batches
 * are known to continue their segment, their epoch and their producers. */

#include "tails.h"

enum {
    CONTROL_BIT = 0x20,
    /* `STAGED_BYTES_MAX` of logd/storage/sync.py. More is cheaper to sync than to copy... */
    JOURNALED_BYTES_MAX = 32 * 1024,
    /* ...unless its batches are on average so small that their number is the larger cost. */
    MEAN_BYTES_MAX = 4 * 1024,
    /* At least twice as many as a run has batches. */
    SEEN_BITS = 14,
};

void disarm(tail *it)
{
    Py_CLEAR(it->log);
    Py_CLEAR(it->end_segment);
    Py_CLEAR(it->producers);
    Py_CLEAR(it->open_transactions);
}

/* 1: `end` holds; 0: the next batch may do more than continue the log. */
static int arm(tail *it, int is_journaled)
{
    if (it->log != NULL && it->is_journaled == is_journaled && it->log->_version == it->version)
        return 1;
    disarm(it);
    PyObject *log = counters_in(it->owner, names.log, &log_counters_type);
    PyObject *mode = is_journaled ? Py_True : Py_False, *segment, *table, *open, *numbers;
    const int64_t version = log == NULL ? 0 : ((log_counters *)log)->_version;
    PyObject *end = log == NULL ? NULL : PyObject_CallMethodOneArg(log, names.tail_end, mode);
    if (end != NULL && end != Py_None
        && PyArg_ParseTuple(end, "O!OO!O", &segment_counters_type, &segment, &table, &PyDict_Type,
                            &open, &numbers)
        && require(is_producer_table(table), "the producers are in a compiled table") == 0
        && read_numbers(numbers, &it->end, sizeof it->end) == 0) {
        it->log = (log_counters *)Py_NewRef(log);
        it->end_segment = (segment_counters *)Py_NewRef(segment);
        it->producers = Py_NewRef(table);
        it->open_transactions = Py_NewRef(open);
        it->is_journaled = (char)is_journaled;
        it->version = version;
    }
    Py_XDECREF(end);
    Py_XDECREF(log);
    return PyErr_Occurred() ? -1 : it->log != NULL;
}

/* ---- checking -------------------------------------------------------------------------------- */

/* A producer as the batches that have been checked leave it. It counts for one `check`. */
typedef struct {
    int64_t id, last_sequence;
    uint64_t check;
    int16_t epoch;
} seen;

static seen *find_seen(int64_t id, uint64_t check, int bits)
{
    static seen all[1 << SEEN_BITS];
    size_t at = ((uint64_t)id ^ (uintptr_t)all) * 0x9E3779B97F4A7C15 >> (64 - bits);
    while (all[at].check == check && all[at].id != id)
        at = (at + 1) & (((size_t)1 << bits) - 1);
    return all + at;
}

/* Whether the batch may be remembered. A leader's batch need not be the next of its producer. */
static int admit(const tail *it, const uint8_t *batch, int is_copy, seen *producer, uint64_t check,
                 int64_t *new_producers)
{
    const int64_t id = signed_at(batch + PRODUCER_AT, 8), first = signed_at(batch + SEQUENCE_AT, 4);
    const int16_t epoch = (int16_t)signed_at(batch + PRODUCER_EPOCH_AT, 2);
    int is_known = producer->check == check;
    if (!is_known) {
        if (!is_copy && is_producer_in(it->open_transactions, id))
            return 0;
        is_known = find_producer(it->producers, id, &producer->epoch, &producer->last_sequence);
    }
    if (!is_known && may_be_spilled(it->producers, id))
        return 0;
    *new_producers += !is_known;
    const int is_next = is_known ? producer->epoch == epoch && producer->last_sequence >= 0
                                       && ((producer->last_sequence + 1) & INT32_MAX) == first
                                 : first == 0;
    *producer = (seen){id, (first + offsets_of(batch) - 1) & INT32_MAX, check, epoch};
    return is_copy || is_next;
}

/* Whether the new producers of a run could make the log forget another of the same run. */
static int displaces_any(const tail *it, int64_t new_producers, uint64_t check, int bits)
{
    const int64_t beyond = PyObject_Length(it->producers) + new_producers - it->end.producers_max;
    if (!new_producers || beyond <= 0)
        return 0;
    size_t at = 0;
    /* Those with open transactions are passed over, so as many others may go. */
    int64_t count = Py_MIN(beyond, new_producers) + PyDict_GET_SIZE(it->open_transactions);
    while (count-- > 0) {
        const int64_t id = next_idlest(it->producers, &at);
        if (id < 0 || find_seen(id, check, bits)->check == check)
            return 1;
    }
    return 0;
}

static int is_intact_copy(const tail *it, const uint8_t *batch, int64_t offset)
{
    return signed_at(batch, 8) == offset && signed_at(batch + EPOCH_AT, 4) == it->end.leader_epoch
           && native_crc32c(0, batch + CRC_POSITION, size_of(batch) - CRC_POSITION)
                  == get_be(batch + CRC_FIELD_POSITION, 4);
}

/* Returns the number of batches, or 0 unless all may be appended. */
static int64_t check_all(const tail *it, span batches, int is_copy, int64_t *new_producers)
{
    static uint64_t checks;
    const uint64_t check = ++checks;
    /* A short run keeps to a part of the table that stays in the processor's cache. */
    const int bits = batches.size <= 32 * FIXED_BYTES ? 6 : SEEN_BITS;
    int64_t count = 0, offset = it->log->written_end;
    for (int64_t at = 0; at < batches.size; at += size_of(batches.at + at), count++) {
        const uint8_t *batch = batches.at + at;
        batch_fields fields;
        int64_t size;
        if (!read_fixed_part(batch, batches.size - at, JOURNALED_BYTES_MAX, it->all->records_max,
                             &fields, &size)
            || fields.attributes & TRANSACTIONAL_BIT
            || (wide)offset + offsets_of(batch) > Py_MIN((wide)it->end.offset_max + 1, INT64_MAX))
            return 0;
        if (is_copy ? !is_intact_copy(it, batch, offset)
                    : fields.max_timestamp < fields.base_timestamp)
            return 0;
        if (has_sequence(batch)) {
            seen *producer = find_seen(signed_at(batch + PRODUCER_AT, 8), check, bits);
            if (!admit(it, batch, is_copy, producer, check, new_producers))
                return 0;
        }
        offset += offsets_of(batch);
    }
    return displaces_any(it, *new_producers, check, bits) ? 0 : count;
}

/* ---- appending ------------------------------------------------------------------------------- */

/* Has the next checkpoint sync the segment, from its present end on. */
static int track(tail *it)
{
    if (it->end_segment->journaled_in == it->all->journal_file)
        return 0;
    return called(PyObject_CallOneArg(it->all->track, (PyObject *)it->owner));
}

/* Copies the batches into memory, and stamps them there. Returns where they begin. */
static const uint8_t *store(tail *it, span batches, int64_t append_ms)
{
    uint8_t *const stored = memcpy(it->bytes.at + it->bytes.size, batches.at, (size_t)batches.size);
    for (int64_t at = 0; at < batches.size; at += size_of(stored + at)) {
        uint8_t *batch = stored + at;
        put_be(batch, (uint64_t)it->next_offset, 8);
        put_be(batch + EPOCH_AT, (uint64_t)it->end.leader_epoch, 4);
        const uint32_t position = (uint32_t)(it->end_segment->size + at);
        const mark made = {it->next_offset, append_ms, position, it->all->trims};
        *mark_at(it, marks_count(it)) = made;
        it->marks.size += sizeof(mark);
        it->next_offset += offsets_of(batch);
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
    put_be(to + KEY_BYTES + 8, (uint64_t)it->end_segment->size, 8);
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
    const counting into = {it->end_segment,     it->producers,    it->open_transactions,
                           it->end.base_offset, it->end.interval, it->end.producers_max};
    if (count_batches(&into, stored, append_ms) < 0)
        return -1;
    it->log->written_end = into.segment->next_offset;
    count_change(it, it->log);
    return 0;
}

static int append(tail *it, span batches, int is_copy, int64_t now_ms, PyObject *source)
{
    tails *all = it->all;
    const log_end *end = &it->end;
    const segment_counters *to = it->end_segment;
    if (!batches.size || batches.size > RUN_BYTES_MAX
        || (it->is_journaled && ENTRY_BYTES + batches.size > all->room)
        || (wide)to->size + batches.size > Py_MIN(end->position_max, UINT32_MAX)
        || now_ms >= end->roll_at_ms || (wide)to->last_append_ms - now_ms > end->ahead_ms_max)
        return 0;
    int64_t new_producers = 0;
    const int64_t count = check_all(it, batches, is_copy, &new_producers);
    if (PyErr_Occurred() || !count
        || batches.size > Py_MAX(JOURNALED_BYTES_MAX, count * MEAN_BYTES_MAX))
        return PyErr_Occurred() ? -1 : 0;
    if (it->is_journaled && track(it) < 0)
        return -1;
    const int has_memory = reserve_memory(it, (size_t)batches.size, (size_t)count);
    if (has_memory <= 0)
        return has_memory;
    const int64_t append_ms = Py_MAX(now_ms, to->last_append_ms);
    const span stored = {store(it, batches, append_ms), batches.size};
    it->appended_from = to->next_offset;
    all->new_producers += new_producers;
    all->appended_batches += count;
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
    if (is_armed <= 0 || leader_epoch != it->end.leader_epoch || it->end.stamps_time)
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
        gathered->append_ms = it->end_segment->last_append_ms;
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
