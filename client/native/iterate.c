/* Lazy iteration over a batch: iter_records and iter_keys. */

#include "decode.h"

#include <structmember.h>

/* A record whose objects are made when they are asked for. `owner` keeps what is pointed at. */
typedef struct {
    PyObject_HEAD
    speed_state *state;
    PyObject *owner;
    int64_t offset;
    int64_t timestamp;
    record found;
} record_view;

static void view_dealloc(record_view *self)
{
    PyTypeObject *type = Py_TYPE(self);
    Py_XDECREF(self->owner);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyObject *view_key(record_view *self, void *closure)
{
    (void)closure;
    return speed_nullable_bytes(self->found.key, self->found.key_size);
}

static PyObject *view_value(record_view *self, void *closure)
{
    (void)closure;
    return speed_nullable_bytes(self->found.value, self->found.value_size);
}

static PyObject *view_headers(record_view *self, void *closure)
{
    (void)closure;
    return speed_headers_tuple(self->state, &self->found, NULL);
}

static PyMemberDef view_members[] = {
    {"offset", T_LONGLONG, offsetof(record_view, offset), READONLY, NULL},
    {"timestamp", T_LONGLONG, offsetof(record_view, timestamp), READONLY, "ms since 1970"},
    {NULL, 0, 0, 0, NULL},
};

static PyGetSetDef view_getset[] = {
    {"key", (getter)view_key, NULL, NULL, NULL},
    {"value", (getter)view_value, NULL, NULL, NULL},
    {"headers", (getter)view_headers, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};

static PyType_Slot view_slots[] = {
    {Py_tp_doc, "One record of a batch, read where it lies."},
    {Py_tp_dealloc, view_dealloc},
    {Py_tp_members, view_members},
    {Py_tp_getset, view_getset},
    {0, NULL},
};

PyType_Spec speed_view_spec = {
    .name = "logd_wire._speed.RecordView",
    .basicsize = sizeof(record_view),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = view_slots,
};

/* Over records or keys of a batch that is known to be sound. */
typedef struct {
    PyObject_HEAD
    speed_state *state;
    batch from;
    const uint8_t *at;
    int64_t expected;
    int32_t left;
    int keys;
    PyObject *reused; /* the tuple of the last key, given out again when nobody kept it */
} batch_iterator;

static void iterator_dealloc(batch_iterator *self)
{
    PyTypeObject *type = Py_TYPE(self);
    Py_XDECREF(self->from.owner);
    Py_XDECREF(self->reused);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyObject *next_key(batch_iterator *self, const record *found)
{
    PyObject *parts[3] = {
        PyLong_FromLongLong(self->from.fields.base_offset + found->offset_delta),
        speed_nullable_bytes(found->key, found->key_size),
        Py_NewRef(found->value == NULL ? Py_False : Py_True),
    };
    if (parts[0] != NULL && parts[1] != NULL && self->reused != NULL
        && Py_REFCNT(self->reused) == 1) {
        for (int i = 0; i < 3; i++) {
            PyObject *old = PyTuple_GET_ITEM(self->reused, i);
            PyTuple_SET_ITEM(self->reused, i, parts[i]);
            Py_DECREF(old); /* an int, bytes, None or a bool: no code runs */
        }
        forget_hash((PyTupleObject *)self->reused);
        return Py_NewRef(self->reused);
    }
    PyObject *tuple = parts[0] && parts[1] ? PyTuple_Pack(3, parts[0], parts[1], parts[2]) : NULL;
    for (int i = 0; i < 3; i++)
        Py_XDECREF(parts[i]);
    Py_XSETREF(self->reused, Py_XNewRef(tuple));
    return tuple;
}

static PyObject *next_view(batch_iterator *self, const record *found)
{
    PyTypeObject *type = self->state->view_type;
    record_view *view = (record_view *)type->tp_alloc(type, 0);
    if (view == NULL)
        return NULL;
    const batch_fields *fields = &self->from.fields;
    view->state = self->state;
    view->owner = Py_NewRef(self->from.owner);
    view->offset = fields->base_offset + found->offset_delta;
    view->timestamp =
        fields->attributes & APPEND_TIME_BIT ? fields->max_timestamp : found->timestamp;
    view->found = *found;
    return (PyObject *)view;
}

static PyObject *iterator_next(batch_iterator *self)
{
    record found;
    if (self->left == 0
        || !speed_read_record(self->state, &self->from, self->at, self->expected, &found))
        return NULL;
    self->left--;
    self->at = found.end;
    self->expected = found.offset_delta + 1;
    return self->keys ? next_key(self, &found) : next_view(self, &found);
}

static PyObject *iterator_length(batch_iterator *self, PyObject *unused)
{
    (void)unused;
    return PyLong_FromLong(self->left);
}

static PyMethodDef iterator_methods[] = {
    {"__length_hint__", (PyCFunction)iterator_length, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot iterator_slots[] = {
    {Py_tp_doc, "Iterates over a batch."},
    {Py_tp_dealloc, iterator_dealloc},
    {Py_tp_iter, PyObject_SelfIter},
    {Py_tp_iternext, iterator_next},
    {Py_tp_methods, iterator_methods},
    {0, NULL},
};

PyType_Spec speed_iterator_spec = {
    .name = "logd_wire._speed.BatchIterator",
    .basicsize = sizeof(batch_iterator),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = iterator_slots,
};

static PyObject *iterate(PyObject *module, const char *function, int keys, PyObject *const *args,
                         Py_ssize_t nargs, PyObject *kwnames)
{
    speed_state *state = PyModule_GetState(module);
    PyObject *slots[3], *zero, *bytes;
    batch found;
    int64_t offset;
    if (speed_batch_arguments(function, args, nargs, kwnames, slots, &zero) < 0)
        return NULL;
    batch_iterator *iterator = NULL;
    int opened = speed_open_batch(state, slots[0], slots[1], slots[2], &found, &bytes, &offset);
    Py_DECREF(zero);
    if (opened < 0)
        return NULL;
    if (opened == 1) {
        Py_DECREF(bytes);
        if (speed_is_sound(state, &found)) {
            iterator = (batch_iterator *)state->iterator_type->tp_alloc(state->iterator_type, 0);
            if (iterator == NULL) {
                Py_DECREF(found.owner);
                return NULL;
            }
            iterator->state = state;
            iterator->from = found;
            iterator->at = found.area;
            iterator->left = found.fields.records_count;
            iterator->keys = keys;
            return (PyObject *)iterator;
        }
        Py_DECREF(found.owner);
    }
    return PyObject_Vectorcall(keys ? state->pure_iter_keys : state->pure_iter_records, args,
                               (size_t)nargs, kwnames);
}

PyObject *speed_iter_records(PyObject *module, PyObject *const *args, Py_ssize_t nargs,
                             PyObject *kwnames)
{
    return iterate(module, "iter_records", 0, args, nargs, kwnames);
}

PyObject *speed_iter_keys(PyObject *module, PyObject *const *args, Py_ssize_t nargs,
                          PyObject *kwnames)
{
    return iterate(module, "iter_keys", 1, args, nargs, kwnames);
}
