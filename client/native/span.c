/* decode_span: consecutive batches are checked and indexed at once, and the objects of a record are
 * made when it is asked for. A reader that drops each record before the next one then works within
 * the processor's cache, and a partition that waits for its turn holds no objects of records.
 */

#include "decode.h"

enum { CONTROL_BIT = 0x20, OWN_ITEMS = 7 };

typedef struct {
    record found;
    int64_t offset;
    int32_t leader_epoch;
} entry;

/* The collector knows neither it nor its rows. Only `last` changes once Python has seen it. */
typedef struct {
    PyObject_HEAD
    speed_state *state;
    PyTypeObject *row;
    PyObject *before;
    PyObject *owners; /* a list of the bytes that the entries point into */
    entry *entries;
    Py_ssize_t count;
    Py_ssize_t capacity;
    previous last;
} span;

static void span_dealloc(span *self)
{
    PyTypeObject *type = Py_TYPE(self);
    Py_XDECREF(self->row);
    Py_XDECREF(self->before);
    Py_XDECREF(self->owners);
    speed_forget_previous(&self->last);
    PyMem_Free(self->entries);
    type->tp_free(self);
    Py_DECREF(type);
}

static Py_ssize_t span_length(span *self)
{
    return self->count;
}

static PyObject *span_item(span *self, Py_ssize_t index)
{
    if (index < 0 || index >= self->count) {
        PyErr_SetString(PyExc_IndexError, "span index out of range");
        return NULL;
    }
    const entry *at = &self->entries[index];
    PyObject *own[OWN_ITEMS] = {
        PyLong_FromLongLong(at->offset),
        speed_nullable_bytes(at->found.key, at->found.key_size),
        speed_nullable_bytes(at->found.value, at->found.value_size),
        speed_shared_headers(self->state, &at->found, &self->last),
        speed_shared_time(&self->last, at->found.timestamp),
        PyLong_FromLong(at->leader_epoch),
        Py_NewRef(Py_None),
    };
    Py_ssize_t before = PyTuple_GET_SIZE(self->before);
    int whole = own[0] && own[1] && own[2] && own[3] && own[4] && own[5];
    PyTupleObject *made = whole ? untracked_tuple(self->row, before + OWN_ITEMS) : NULL;
    if (made == NULL) {
        for (int i = 0; i < OWN_ITEMS; i++)
            Py_XDECREF(own[i]);
        return NULL;
    }
    PyObject **to = made->ob_item;
    for (Py_ssize_t i = 0; i < before; i++)
        *to++ = Py_NewRef(PyTuple_GET_ITEM(self->before, i));
    for (int i = 0; i < OWN_ITEMS; i++)
        *to++ = own[i];
    return (PyObject *)made;
}

static PyObject *span_subscript(span *self, PyObject *key)
{
    Py_ssize_t start, stop, step;
    if (!PySlice_Check(key)) {
        start = PyNumber_AsSsize_t(key, PyExc_IndexError);
        if (start == -1 && PyErr_Occurred())
            return NULL;
        return span_item(self, start < 0 ? start + self->count : start);
    }
    if (PySlice_Unpack(key, &start, &stop, &step) < 0)
        return NULL;
    Py_ssize_t count = PySlice_AdjustIndices(self->count, &start, &stop, step);
    PyObject *list = PyList_New(count);
    if (list == NULL)
        return NULL;
    /* Code that runs meanwhile must not find the list: it has holes. */
    PyObject_GC_UnTrack(list);
    for (Py_ssize_t i = 0; i < count; i++) {
        PyObject *row = span_item(self, start + i * step);
        if (row == NULL) {
            Py_DECREF(list);
            return NULL;
        }
        PyList_SET_ITEM(list, i, row);
    }
    PyObject_GC_Track(list);
    return list;
}

static PyType_Slot span_slots[] = {
    {Py_tp_doc, "The rows of consecutive batches, made when they are asked for."},
    {Py_tp_dealloc, span_dealloc},
    {Py_sq_length, span_length},
    {Py_sq_item, span_item},
    {Py_mp_subscript, span_subscript},
    {0, NULL},
};

PyType_Spec speed_span_spec = {
    .name = "logd_wire._speed.Span",
    .basicsize = sizeof(span),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = span_slots,
};

/* Adds all records of a batch, or none. 0: it is damaged; -1: an exception is set. */
static int add_records(span *self, const batch *from)
{
    const batch_fields *fields = &from->fields;
    if ((int64_t)fields->records_count * RECORD_BYTES_MIN > from->limit - from->area)
        return 0;
    Py_ssize_t total = self->count + fields->records_count;
    if (total > self->capacity) {
        Py_ssize_t capacity = Py_MAX(total, 2 * self->capacity);
        entry *grown = PyMem_Realloc(self->entries, (size_t)capacity * sizeof(entry));
        if (grown == NULL) {
            PyErr_NoMemory();
            return -1;
        }
        self->entries = grown;
        self->capacity = capacity;
    }
    const uint8_t *at = from->area;
    int64_t expected = 0;
    for (Py_ssize_t i = self->count; i < total; i++) {
        entry *to = &self->entries[i];
        if (!speed_read_record(self->state, from, at, expected, &to->found))
            return 0;
        to->offset = fields->base_offset + to->found.offset_delta;
        to->leader_epoch = fields->leader_epoch;
        if (fields->attributes & APPEND_TIME_BIT)
            to->found.timestamp = fields->max_timestamp;
        at = to->found.end;
        expected = to->found.offset_delta + 1;
    }
    if (at != from->limit)
        return 0;
    if (PyList_Append(self->owners, from->owner) < 0)
        return -1;
    self->count = total;
    return 1;
}

/* Where a span ends so far, and how far it may go. */
typedef struct {
    int64_t position;
    int64_t offset;
    int64_t records_max;
    int64_t bytes_left;
} extent;

/* Adds the next batch if it belongs to the span. 1: another may follow; -1: an exception is set. */
static int add_batch(span *self, PyObject *bytes, extent *end)
{
    speed_state *state = self->state;
    batch found;
    if (self->count >= end->records_max || !speed_find_batch(state, bytes, end->position, &found)
        || found.fields.attributes & CONTROL_BIT || found.fields.base_offset < end->offset
        || (self->count > 0 && found.size > end->bytes_left))
        return 0;
    int done = speed_open_found(state, bytes, end->position, 1, &found);
    if (done < 0 && PyErr_ExceptionMatches(state->logd_error)) {
        PyErr_Clear();
        return 0;
    }
    if (done != 1)
        return done;
    done = add_records(self, &found);
    end->bytes_left -= found.limit - found.area;
    Py_DECREF(found.owner);
    if (done != 1)
        return done;
    end->position += found.size;
    end->offset = found.fields.base_offset + found.fields.last_offset_delta + 1;
    return found.fields.records_count > found.fields.last_offset_delta;
}

/* Whether `object` is an int from 0 to INT64_MAX. */
static int is_count(PyObject *object, int64_t *value)
{
    int overflow;
    return PyLong_CheckExact(object)
           && (*value = PyLong_AsLongLongAndOverflow(object, &overflow)) >= 0;
}

static int are_counts(PyObject *pair, int64_t *first, int64_t *second)
{
    return PyTuple_CheckExact(pair) && PyTuple_GET_SIZE(pair) == 2
           && is_count(PyTuple_GET_ITEM(pair, 0), first)
           && is_count(PyTuple_GET_ITEM(pair, 1), second);
}

PyObject *speed_decode_span(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    speed_state *state = PyModule_GetState(module);
    extent end;
    if (nargs != 5 || !PyBytes_CheckExact(args[0])
        || !are_counts(args[1], &end.position, &end.offset) || !speed_is_plain_tuple(args[2])
        || !speed_is_plain_tuple((PyObject *)Py_TYPE(args[3]))
        || !are_counts(args[4], &end.records_max, &end.bytes_left))
        return PyObject_Vectorcall(state->pure_decode_span, args, (size_t)nargs, NULL);
    span *made = (span *)state->span_type->tp_alloc(state->span_type, 0);
    if (made == NULL)
        return NULL;
    made->state = state;
    made->row = (PyTypeObject *)Py_NewRef(args[2]);
    made->before = Py_NewRef(args[3]);
    made->owners = PyList_New(0);
    int more = made->owners == NULL ? -1 : 1;
    if (more == 1)
        PyObject_GC_UnTrack(made->owners);
    while (more == 1)
        more = add_batch(made, args[0], &end);
    if (more < 0) {
        Py_DECREF(made);
        return NULL;
    }
    return Py_BuildValue("(NLL)", made, (long long)end.position, (long long)end.offset);
}
