/* Counts batches into their segment and its producers: for tails, for copies, and for a recovery.
 *
 * `Segment.add` and `ProducerState.record` are the definition; segment_runs.py has the calls. */

#include "tails.h"

/* The write behind each run lets the event loop have the GIL. */
enum { COPIED_BATCHES_MAX = 512 };
enum { SHORT_CRC_BYTES_MAX = 4096 };

static int add_index_entry(segment_counters *to, long long base_offset)
{
    PyObject *index = PyObject_GetAttr((PyObject *)to, names.index);
    PyObject *add = index == NULL ? NULL : PyObject_GetAttr(index, names.add);
    if (add != NULL)
        called(PyObject_CallFunction(add, "LLLL", to->next_offset - base_offset, to->size,
                                     to->max_timestamp, to->last_append_ms));
    Py_XDECREF(add);
    Py_XDECREF(index);
    to->indexed_position = to->size;
    return PyErr_Occurred() ? -1 : 0;
}

int count_batches(const log_end *into, span stored, int64_t append_ms)
{
    segment_counters *to = into->segment;
    to->sidecars_stale = 1;
    for (const uint8_t *batch = stored.at; batch < stored.at + stored.size;) {
        if ((wide)to->size - to->indexed_position >= into->interval
            && add_index_entry(to, into->base_offset) < 0)
            return -1;
        if (into->producers != NULL && has_sequence(batch)
            && remember_stamped(into->producers, batch, append_ms, into->producers_max,
                                into->open_transactions) < 0)
            return -1;
        to->max_timestamp = Py_MAX(to->max_timestamp, signed_at(batch + MAX_TIME_AT, 8));
        to->last_append_ms = Py_MAX(to->last_append_ms, append_ms);
        to->batches++;
        to->header_crc = native_crc32c((uint32_t)to->header_crc, batch, CRC_POSITION);
        to->last_crc = (int64_t)get_be(batch + CRC_FIELD_POSITION, 4);
        to->last_position = to->size;
        to->size += size_of(batch);
        to->next_offset += offsets_of(batch);
        batch += size_of(batch);
    }
    return 0;
}

/* Whether a batch has the right CRC; 0 may come with an exception. */
static int is_intact(const uint8_t *batch, int64_t size)
{
    uint32_t crc;
    if (size <= SHORT_CRC_BYTES_MAX)
        crc = native_crc32c(0, batch + CRC_POSITION, size - CRC_POSITION);
    else if (speed_crc(imported.crc32c, batch + CRC_POSITION, size - CRC_POSITION, &crc) < 0)
        return 0;
    return crc == get_be(batch + CRC_FIELD_POSITION, 4);
}

PyObject *native_verify_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *batches, *table;
    Py_ssize_t start;
    long long offset, offset_max, room, leader_epoch;
    if (!PyArg_ParseTuple(args, "OnLLLLO", &batches, &start, &offset, &offset_max, &room,
                          &leader_epoch, &table)
        || require(is_producer_table(table), "the producers are in a compiled table") < 0)
        return NULL;
    const int is_inside = PyBytes_CheckExact(batches) && 0 <= start;
    const int64_t available = is_inside ? Py_MIN(PyBytes_GET_SIZE(batches) - start, room) : 0;
    PyObject *spilled = PyList_New(0);
    int64_t at = 0, size;
    for (int left = COPIED_BATCHES_MAX; !PyErr_Occurred() && left && at < available; left--) {
        const uint8_t *batch = (const uint8_t *)PyBytes_AS_STRING(batches) + start + at;
        batch_fields it;
        if (!read_fixed_part(batch, available - at, imported.batch_bytes_max, imported.records_max,
                             &it, &size)
            || it.attributes & TRANSACTIONAL_BIT || it.base_offset != offset
            || it.leader_epoch != leader_epoch || offset + it.last_offset_delta > offset_max
            || !is_intact(batch, size))
            break;
        if (has_sequence(batch) && may_be_spilled(table, it.producer_id))
            collect(spilled, PyLong_FromLongLong(it.producer_id));
        offset += offsets_of(batch);
        at += size;
    }
    if (PyErr_Occurred())
        Py_CLEAR(spilled);
    return Py_BuildValue("LN", (long long)at, spilled);
}

PyObject *native_count_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    log_end into = {0};
    Py_buffer run;
    long long append_ms;
    if (!PyArg_ParseTuple(args, "O!y*LLL|OO!L", &segment_counters_type, &into.segment, &run,
                          &append_ms, &into.base_offset, &into.interval, &into.producers,
                          &PyDict_Type, &into.open_transactions, &into.producers_max))
        return NULL;
    const uint8_t *end = run.buf;
    for (int64_t rest = run.len; rest >= FIXED_BYTES; rest -= size_of(end), end += size_of(end))
        if (size_of(end) < FIXED_BYTES || size_of(end) > rest)
            break;
    const int is_sound = end == (uint8_t *)run.buf + run.len
                         && (into.producers == NULL
                             || (into.open_transactions && is_producer_table(into.producers)));
    if (require(is_sound, "a run is whole batches, and its producers are in a compiled table") == 0)
        count_batches(&into, (span){run.buf, run.len}, append_ms);
    PyBuffer_Release(&run);
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}
