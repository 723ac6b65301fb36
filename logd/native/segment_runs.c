/* Runs of batches on their way into a segment; segment_runs.py says what the functions do. */

#include "standalone.h"

enum { TRANSACTIONAL = 0x10, SEQUENCE_MASK = 0x7FFFFFFF };
/* Copying a larger batch into a run costs more than a write of its own. */
enum { JOINED_BYTES_MAX = 16 * 1024 };
/* The write behind each run lets the event loop have the GIL. */
enum { COPIED_BATCHES_MAX = 512 };
enum { SHORT_CRC_BYTES_MAX = 4096 };

/* A run that grows. The numbers up to `heads_crc` begin as those of `SegmentEnd`. */
typedef struct {
    int64_t offset, offset_max, position, position_max, indexed, interval, max_timestamp;
    int64_t leader_epoch, append_ms, heads_crc;
    int64_t last_position, last_crc;
    Py_ssize_t count;
    PyObject *index, *sequenced;
} run;

static int begin_run(run *it, PyObject *end)
{
    int64_t *const numbers[] = {&it->offset,        &it->offset_max,   &it->position,
                                &it->position_max,  &it->indexed,      &it->interval,
                                &it->max_timestamp, &it->leader_epoch, &it->append_ms,
                                &it->heads_crc};
    const Py_ssize_t count = sizeof numbers / sizeof numbers[0];
    if (PyTuple_GET_SIZE(end) != count) {
        PyErr_SetString(PyExc_TypeError, "the end of a segment is ten numbers");
        return -1;
    }
    for (Py_ssize_t i = 0; i < count; i++)
        if ((*numbers[i] = PyLong_AsLongLong(PyTuple_GET_ITEM(end, i))) == -1 && PyErr_Occurred())
            return -1;
    it->index = PyList_New(0);
    it->sequenced = PyList_New(0);
    return it->index && it->sequenced ? 0 : -1;
}

/* Takes the reference to `item`, which may be NULL with an exception. */
static int push(PyObject *list, PyObject *item)
{
    int result = item == NULL ? -1 : PyList_Append(list, item);
    Py_XDECREF(item);
    return result;
}

/* Takes the references to `items`, as `push` does. Py_BuildValue is slower. */
static PyObject *tuple_of(PyTypeObject *type, Py_ssize_t count, PyObject *const *items)
{
    PyObject *made = NULL;
    if (!PyErr_Occurred())
        made = type == &PyTuple_Type ? PyTuple_New(count) : type->tp_alloc(type, count);
    for (Py_ssize_t i = 0; i < count; i++) {
        if (made != NULL)
            PyTuple_SET_ITEM(made, i, items[i]);
        else
            Py_XDECREF(items[i]);
    }
    return made;
}

#define TUPLE(count, ...) tuple_of(&PyTuple_Type, count, (PyObject *[count]){__VA_ARGS__})
#define INT PyLong_FromLongLong

/* Reads the batch at the start of `available` bytes. Returns its size, or 0 if it ends the run. */
static int64_t look(const run *it, const uint8_t *batch, Py_ssize_t available,
                    batch_fields *fields)
{
    if (available < FIXED_BYTES)
        return 0;
    const batch_fields f = *fields = (batch_fields){
        .base_offset = (int64_t)get_be(batch, 8),
        .leader_epoch = (int32_t)get_be(batch + 12, 4),
        .attributes = (int16_t)get_be(batch + 21, 2),
        .last_offset_delta = (int32_t)get_be(batch + 23, 4),
        .base_timestamp = (int64_t)get_be(batch + 27, 8),
        .max_timestamp = (int64_t)get_be(batch + 35, 8),
        .producer_id = (int64_t)get_be(batch + 43, 8),
        .producer_epoch = (int16_t)get_be(batch + 51, 2),
        .base_sequence = (int32_t)get_be(batch + 53, 4),
        .records_count = (int32_t)get_be(batch + 57, 4),
    };
    const int64_t size = (int64_t)(int32_t)get_be(batch + 8, 4) + LENGTH_PREFIX_BYTES;
    const int64_t delta = f.last_offset_delta;
    const int is_valid = batch[16] == MAGIC && size >= FIXED_BYTES && size <= available
                         && size <= imported.batch_bytes_max && delta >= 0
                         && delta < imported.records_max && f.records_count >= 0
                         && f.records_count <= delta + 1
                         && (f.attributes & CODEC_MASK) <= CODEC_LAST && f.producer_id >= -1
                         && f.producer_epoch >= -1 && f.base_sequence >= -1;
    const int fits = (wide)it->position + size <= it->position_max
                     && (wide)it->offset + delta <= it->offset_max
                     && (wide)it->offset + delta < INT64_MAX;
    return is_valid && fits && !(f.attributes & TRANSACTIONAL) ? size : 0;
}

static int has_sequence(const batch_fields *fields)
{
    return fields->producer_id >= 0 && fields->base_sequence >= 0;
}

static int count_batch(run *it, const batch_fields *fields, int64_t size)
{
    if ((wide)it->position - it->indexed >= it->interval) {
        PyObject *entry = TUPLE(3, INT(it->offset), INT(it->position), INT(it->max_timestamp));
        if (push(it->index, entry) < 0)
            return -1;
        it->indexed = it->position;
    }
    if (has_sequence(fields)) {
        uint8_t entry[WINDOW_ENTRY_BYTES];
        const uint64_t first = (uint64_t)fields->base_sequence;
        const int knows_time = fields->attributes & APPEND_TIME_BIT;
        put_be(entry, first, 4);
        put_be(entry + 4, (first + (uint64_t)fields->last_offset_delta) & SEQUENCE_MASK, 4);
        put_be(entry + 8, (uint64_t)it->offset, 8);
        put_be(entry + 16, (uint64_t)(knows_time ? fields->max_timestamp : it->append_ms), 8);
        PyObject *item = TUPLE(3, INT(fields->producer_id), INT(fields->producer_epoch),
                               PyBytes_FromStringAndSize((char *)entry, sizeof entry));
        if (push(it->sequenced, item) < 0)
            return -1;
    }
    if (fields->max_timestamp > it->max_timestamp)
        it->max_timestamp = fields->max_timestamp;
    it->last_position = it->position;
    it->position += size;
    it->offset += (int64_t)fields->last_offset_delta + 1;
    it->count++;
    return 0;
}

/* Follows `count_batch`, once the batch is stamped. */
static void count_head(run *it, const uint8_t *batch)
{
    it->heads_crc = speed_short_crc((uint32_t)it->heads_crc, batch, CRC_POSITION);
    it->last_crc = (int64_t)get_be(batch + CRC_FIELD_POSITION, 4);
}

/* The `Run` of the counted batches. */
static PyObject *end_run(const run *it, PyObject *data, PyObject *places)
{
    PyObject *counts =
        TUPLE(7, INT(it->count), Py_NewRef(it->index), INT(it->offset), INT(it->max_timestamp),
              INT(it->heads_crc), INT(it->last_position), INT(it->last_crc));
    return TUPLE(5, Py_NewRef(data), Py_NewRef(places), Py_NewRef(it->sequenced),
                 INT(it->append_ms), counts);
}

static int continues(const batch_fields *fields, long epoch, int64_t last_sequence)
{
    return epoch == fields->producer_epoch && last_sequence >= 0
           && ((last_sequence + 1) & SEQUENCE_MASK) == fields->base_sequence;
}

/* The producers of a log, by id. `in_run` has the newest item of `run.sequenced` of each. */
typedef struct {
    PyObject *known, *open, *in_run;
} producers;

/* Whether the batch is the next of its producer, or the first. */
static int is_next(const producers *all, PyObject *id, const batch_fields *fields)
{
    PyObject *found = PyDict_GetItem(all->in_run, id);
    if (found != NULL) {
        const uint8_t *entry = (const uint8_t *)PyBytes_AS_STRING(PyTuple_GET_ITEM(found, 2));
        const long epoch = PyLong_AsLong(PyTuple_GET_ITEM(found, 1));
        return continues(fields, epoch, (int64_t)get_be(entry + 4, 4));
    }
    if (PyDict_GET_SIZE(all->open) && PyDict_GetItem(all->open, id) != NULL)
        return 0;
    int16_t epoch;
    int64_t last_sequence;
    if (!find_producer(all->known, fields->producer_id, &epoch, &last_sequence))
        return fields->base_sequence == 0;
    return continues(fields, epoch, last_sequence);
}

/* 1: the batch is counted; 0: it ends the run; -1: an exception is set. */
static int admit(run *it, const producers *all, const batch_fields *fields, int64_t size)
{
    if (!has_sequence(fields))
        return count_batch(it, fields, size) < 0 ? -1 : 1;
    PyObject *id = PyLong_FromLongLong(fields->producer_id);
    int result = id ? is_next(all, id, fields) : -1;
    const Py_ssize_t at = PyList_GET_SIZE(it->sequenced);
    if (result > 0
        && (count_batch(it, fields, size) < 0
            || PyDict_SetItem(all->in_run, id, PyList_GET_ITEM(it->sequenced, at)) < 0))
        result = -1;
    Py_XDECREF(id);
    return result;
}

/* Copies a batch behind those in `area`. Returns its size; 0: it ends the run; -1: an exception. */
static Py_ssize_t copy_behind(buffer *area, PyObject *batch)
{
    Py_buffer view;
    if (PyObject_GetBuffer(batch, &view, PyBUF_SIMPLE) < 0)
        return -1;
    Py_ssize_t size = view.len <= JOINED_BYTES_MAX ? view.len : 0;
    if (size && reserve(area, (size_t)size) == NULL)
        size = -1;
    if (size > 0)
        memcpy(area->at + area->size, view.buf, (size_t)size);
    PyBuffer_Release(&view);
    return size;
}

PyObject *native_stamp_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *batches, *end, *type, *places = NULL, *data = NULL, *result = NULL;
    Py_ssize_t at;
    producers all = {0};
    run it = {0};
    buffer area = {0};
    if (!PyArg_ParseTuple(args, "O!nO!OO!O", &PyList_Type, &batches, &at, &PyTuple_Type, &end,
                          &all.known, &PyDict_Type, &all.open, &type))
        return NULL;
    if (!is_producer_table(all.known))
        return PyErr_Format(PyExc_TypeError, "the producers are not in a compiled table");
    if (at < 0 || !speed_is_plain_tuple(type))
        Py_RETURN_NONE;
    if (begin_run(&it, end) < 0 || !(places = PyList_New(0)) || !(all.in_run = PyDict_New()))
        goto done;
    for (; at < PyList_GET_SIZE(batches); at++) {
        const Py_ssize_t size = copy_behind(&area, PyList_GET_ITEM(batches, at));
        if (size <= 0)
            break;
        uint8_t *batch = area.at + area.size;
        const int64_t base = it.offset;
        batch_fields fields = {0};
        if (look(&it, batch, size, &fields) != size
            || fields.max_timestamp < fields.base_timestamp
            || admit(&it, &all, &fields, size) <= 0)
            break;
        put_be(batch, (uint64_t)base, 8);
        put_be(batch + 12, (uint64_t)it.leader_epoch, 4);
        area.size += (size_t)size;
        count_head(&it, batch);
        PyObject *place[] = {INT(base), INT(it.offset), INT(it.append_ms), Py_NewRef(Py_False)};
        if (push(places, tuple_of((PyTypeObject *)type, 4, place)) < 0)
            break;
    }
    if (PyErr_Occurred())
        goto done;
    if (!it.count)
        result = Py_NewRef(Py_None);
    else if ((data = PyBytes_FromStringAndSize((char *)area.at, (Py_ssize_t)area.size)))
        result = end_run(&it, data, places);
done:
    release(&area);
    Py_XDECREF(data);
    Py_XDECREF(places);
    Py_XDECREF(all.in_run);
    Py_XDECREF(it.index);
    Py_XDECREF(it.sequenced);
    return result;
}

/* Whether a batch has the right CRC; 0 may come with an exception. */
static int is_intact(const uint8_t *batch, int64_t size)
{
    uint32_t crc;
    if (size <= SHORT_CRC_BYTES_MAX)
        crc = speed_short_crc(0, batch + CRC_POSITION, size - CRC_POSITION);
    else if (speed_crc(imported.crc32c, batch + CRC_POSITION, size - CRC_POSITION, &crc) < 0)
        return 0;
    return crc == get_be(batch + CRC_FIELD_POSITION, 4);
}

PyObject *native_copied_run(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *batches, *end, *data = NULL, *places = NULL, *result = NULL;
    Py_ssize_t start;
    run it = {0};
    if (!PyArg_ParseTuple(args, "OnO!", &batches, &start, &PyTuple_Type, &end))
        return NULL;
    if (!PyBytes_CheckExact(batches) || start < 0 || start > PyBytes_GET_SIZE(batches))
        Py_RETURN_NONE;
    if (begin_run(&it, end) < 0)
        goto done;
    const uint8_t *bytes = (const uint8_t *)PyBytes_AS_STRING(batches);
    Py_ssize_t at = start;
    while (it.count < COPIED_BATCHES_MAX) {
        batch_fields fields = {0};
        const int64_t size = look(&it, bytes + at, PyBytes_GET_SIZE(batches) - at, &fields);
        if (!size || fields.base_offset != it.offset || fields.leader_epoch != it.leader_epoch
            || !is_intact(bytes + at, size) || count_batch(&it, &fields, size) < 0)
            break;
        count_head(&it, bytes + at);
        at += size;
    }
    if (PyErr_Occurred())
        goto done;
    if (!it.count)
        result = Py_NewRef(Py_None);
    else if ((data = PySequence_GetSlice(batches, start, at)) && (places = PyTuple_New(0)))
        result = end_run(&it, data, places);
done:
    Py_XDECREF(data);
    Py_XDECREF(places);
    Py_XDECREF(it.index);
    Py_XDECREF(it.sequenced);
    return result;
}
