/* Checks that batches only continue their segment, their epoch and their producers, for a tail and
 * for the writer's thread. `GrowingLog.append` and `append_stored` are the definition. */

#include "tails.h"

/* The table has at least twice as many places as a run has batches. */
enum { SEEN_BITS = 14, SHORT_BITS = 6, STAMPED_MAX = 128 };

int read_log_end(PyObject *tuple, log_end *into)
{
    log_end it;
    if (require(PyTuple_Check(tuple), "a log's end is a tuple") < 0
        || !PyArg_ParseTuple(tuple, "O!OO!LLLLLLLLL", &segment_counters_type, &it.segment,
                             &it.producers, &PyDict_Type, &it.open_transactions, &it.base_offset,
                             &it.interval, &it.producers_max, &it.offset_max, &it.position_max,
                             &it.leader_epoch, &it.roll_at_ms, &it.ahead_ms_max, &it.stamps_time)
        || require(is_producer_table(it.producers), "the producers are in a compiled table") < 0)
        return -1;
    *into = it;
    return 0;
}

int begin_check(continuing *it, const log_end *end, int is_copy, int64_t now_ms, int64_t count_max)
{
    static uint64_t checks;
    /* A short run keeps to a part of the table that stays in the processor's cache. */
    const int bits = 2 * count_max <= 1 << SHORT_BITS ? SHORT_BITS : SEEN_BITS;
    *it = (continuing){end, is_copy, bits, ++checks, .offset = end->segment->next_offset};
    return (is_copy || !end->stamps_time) && now_ms < end->roll_at_ms
           && (wide)end->segment->last_append_ms - now_ms <= end->ahead_ms_max;
}

/* A producer as the batches that have been checked leave it. It counts for one `check`. */
typedef struct {
    int64_t id, last_sequence;
    uint64_t check;
    int16_t epoch;
} seen;

static seen *find_seen(const continuing *it, int64_t id)
{
    static seen all[1 << SEEN_BITS];
    size_t at = ((uint64_t)id ^ (uintptr_t)all) * 0x9E3779B97F4A7C15 >> (64 - it->bits);
    while (all[at].check == it->number && all[at].id != id)
        at = (at + 1) & (((size_t)1 << it->bits) - 1);
    return all + at;
}

/* Whether the batch may be remembered. A leader's batch need not be the next of its producer. */
static int admit(continuing *it, const uint8_t *batch)
{
    const int64_t id = signed_at(batch + PRODUCER_AT, 8), first = signed_at(batch + SEQUENCE_AT, 4);
    const int16_t epoch = (int16_t)signed_at(batch + PRODUCER_EPOCH_AT, 2);
    PyObject *table = it->end->producers;
    seen *producer = find_seen(it, id);
    int is_known = producer->check == it->number;
    if (!is_known) {
        if (!it->is_copy && is_producer_in(it->end->open_transactions, id))
            return 0;
        is_known = find_producer(table, id, &producer->epoch, &producer->last_sequence);
    }
    if (!is_known && may_be_spilled(table, id))
        return 0;
    it->new_producers += !is_known;
    const int is_next = is_known ? producer->epoch == epoch && producer->last_sequence >= 0
                                       && ((producer->last_sequence + 1) & INT32_MAX) == first
                                 : first == 0;
    *producer = (seen){id, (first + offsets_of(batch) - 1) & INT32_MAX, it->number, epoch};
    return it->is_copy || is_next;
}

static int is_intact_copy(const continuing *it, const uint8_t *batch)
{
    return signed_at(batch, 8) == it->offset
           && signed_at(batch + EPOCH_AT, 4) == it->end->leader_epoch
           && native_crc32c(0, batch + CRC_POSITION, size_of(batch) - CRC_POSITION)
                  == get_be(batch + CRC_FIELD_POSITION, 4);
}

int continues(continuing *it, span bytes)
{
    const log_end *end = it->end;
    const uint8_t *batch = bytes.at;
    batch_fields fields;
    int64_t size;
    if (!read_fixed_part(batch, bytes.size, JOURNALED_BYTES_MAX, imported.records_max, &fields,
                         &size)
        || fields.attributes & TRANSACTIONAL_BIT || it->size + size > RUN_BYTES_MAX
        || (wide)end->segment->size + it->size + size > Py_MIN(end->position_max, UINT32_MAX)
        || (wide)it->offset + offsets_of(batch) > Py_MIN((wide)end->offset_max + 1, INT64_MAX)
        || (it->is_copy ? !is_intact_copy(it, batch) : fields.max_timestamp < fields.base_timestamp)
        || (has_sequence(batch) && !admit(it, batch)))
        return 0;
    it->count++;
    it->size += size;
    it->offset += offsets_of(batch);
    return 1;
}

int displaces_any(const continuing *it)
{
    const log_end *end = it->end;
    if (!it->new_producers)
        return 0;
    const int64_t beyond = PyObject_Length(end->producers) + it->new_producers - end->producers_max;
    if (beyond <= 0)
        return 0;
    size_t at = 0;
    /* Those with open transactions are passed over, so as many others may go. */
    int64_t count = Py_MIN(beyond, it->new_producers) + PyDict_GET_SIZE(end->open_transactions);
    while (count-- > 0) {
        const int64_t id = next_idlest(end->producers, &at);
        if (id < 0 || find_seen(it, id)->check == it->number)
            return 1;
    }
    return 0;
}

int64_t stamp(uint8_t *batch, int64_t offset, const log_end *end)
{
    put_be(batch, (uint64_t)offset, 8);
    put_be(batch + EPOCH_AT, (uint64_t)end->leader_epoch, 4);
    return offset + offsets_of(batch);
}

static PyObject *join_stamped(const continuing *it, const Py_buffer *batches)
{
    PyObject *joined = PyErr_Occurred() ? NULL : PyBytes_FromStringAndSize(NULL, it->size);
    uint8_t *to = joined == NULL ? NULL : (uint8_t *)PyBytes_AS_STRING(joined);
    for (int64_t i = 0, offset = it->end->segment->next_offset; to != NULL && i < it->count; i++) {
        memcpy(to, batches[i].buf, (size_t)size_of(batches[i].buf));
        offset = stamp(to, offset, it->end);
        to += size_of(to);
    }
    return Py_BuildValue("NL", joined, (long long)it->count);
}

PyObject *native_stamp_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *batches, *given;
    Py_ssize_t at, held = 0;
    long long now_ms;
    log_end end;
    if (!PyArg_ParseTuple(args, "O!nOL", &PyList_Type, &batches, &at, &given, &now_ms)
        || read_log_end(given, &end) < 0)
        return NULL;
    continuing run;
    Py_buffer views[STAMPED_MAX];
    int goes_on = begin_check(&run, &end, 0, now_ms, STAMPED_MAX) && at >= 0;
    for (; goes_on && held < STAMPED_MAX && at < PyList_GET_SIZE(batches); at++, held++) {
        if (PyObject_GetBuffer(PyList_GET_ITEM(batches, at), &views[held], PyBUF_SIMPLE) < 0)
            break;
        goes_on = continues(&run, (span){views[held].buf, views[held].len});
    }
    if (displaces_any(&run))
        run.count = run.size = 0;
    PyObject *stamped = join_stamped(&run, views);
    while (held > 0)
        PyBuffer_Release(&views[--held]);
    return stamped;
}
