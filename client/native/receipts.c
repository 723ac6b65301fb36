/* Where the records of a producer are, and who is told: see logd_wire/_pure_receipts.py. */

#include "decode.h"
#include "produce.h"

#include <structmember.h>

enum { ROW_OFFSET = 2, ROW_TIMESTAMP = 3 };

/* ---- receipts -------------------------------------------------------------------------------- */

static PyObject *receipt_new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    static char *names[] = {"", "", "", NULL};
    PyObject *batch;
    long long index, timestamp_ms;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "OLL:Receipt", names, &batch, &index,
                                     &timestamp_ms))
        return NULL;
    receipt *self = (receipt *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->batch = Py_NewRef(batch);
    self->index = index;
    self->timestamp_ms = timestamp_ms;
    return (PyObject *)self;
}

static int receipt_traverse(receipt *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->batch);
    return 0;
}

static int receipt_clear(receipt *self)
{
    Py_CLEAR(self->batch);
    return 0;
}

static void receipt_dealloc(receipt *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    Py_XDECREF(self->batch);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMemberDef receipt_members[] = {
    {"_batch", T_OBJECT_EX, offsetof(receipt, batch), READONLY, NULL},
    {"_index", T_LONGLONG, offsetof(receipt, index), READONLY, NULL},
    {"_timestamp_ms", T_LONGLONG, offsetof(receipt, timestamp_ms), READONLY, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyType_Slot receipt_slots[] = {
    {Py_tp_doc, "Receipt(batch, index, timestamp_ms, /)\n--\n\nWhere a record of a batch is."},
    {Py_tp_new, receipt_new},
    {Py_tp_traverse, receipt_traverse},
    {Py_tp_clear, receipt_clear},
    {Py_tp_dealloc, receipt_dealloc},
    {Py_tp_members, receipt_members},
    {0, NULL},
};

PyType_Spec speed_receipt_spec = {
    .name = "logd_wire._speed.Receipt",
    .basicsize = sizeof(receipt),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC,
    .slots = receipt_slots,
};

/* ---- noting runs ----------------------------------------------------------------------------- */

/* Appends all `items` or none, and gives up the references to them. NULL: it could not be made. */
int speed_append_all(PyObject *list, PyObject **items, int count)
{
    Py_ssize_t size = PyList_GET_SIZE(list);
    int failed = 0;
    for (int i = 0; i < count; i++) {
        failed = failed || items[i] == NULL || PyList_Append(list, items[i]) < 0;
        Py_XDECREF(items[i]);
    }
    if (failed)
        PyList_SetSlice(list, size, PY_SSIZE_T_MAX, NULL);
    return -failed;
}

static int same_callback(PyObject *one, PyObject *other)
{
    return one == other
           || (PyMethod_Check(one) && PyMethod_Check(other)
               && PyMethod_GET_SELF(one) == PyMethod_GET_SELF(other)
               && PyMethod_GET_FUNCTION(one) == PyMethod_GET_FUNCTION(other));
}

int speed_note_call(PyObject *calls, int64_t index, int64_t timestamp, PyObject *callback)
{
    Py_ssize_t size = PyList_GET_SIZE(calls);
    int64_t noted;
    if (same_callback(size < 3 ? Py_None : PyList_GET_ITEM(calls, size - 1), callback)
        && (callback == Py_None
            || plain_int(PyList_GET_ITEM(calls, size - 2), timestamp, timestamp, &noted)))
        return 0;
    PyObject *run[] = {PyLong_FromLongLong(index), PyLong_FromLongLong(timestamp),
                       Py_NewRef(callback)};
    return speed_append_all(calls, run, 3);
}

int speed_note_run(PyObject *runs, PyObject *batch, int64_t first, int64_t count, PyObject *stamp)
{
    PyObject *run[] = {Py_NewRef(batch), PyLong_FromLongLong(first), PyLong_FromLongLong(count),
                       Py_NewRef(stamp)};
    return speed_append_all(runs, run, 4);
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* An index or a count of records; 0 with TypeError. */
static int small_number(PyObject *object, int64_t *value)
{
    if (plain_int(object, 0, INT32_MAX, value))
        return 1;
    PyErr_SetString(PyExc_TypeError, "an index or a count of records is no int, or out of range");
    return 0;
}

/* The offset in the first row of a batch; 0 with TypeError. */
static int offset_in(PyObject *first, int64_t *offset)
{
    if (speed_is_plain_tuple((PyObject *)Py_TYPE(first)) && PyTuple_GET_SIZE(first) > ROW_TIMESTAMP
        && plain_int(PyTuple_GET_ITEM(first, ROW_OFFSET), INT64_MIN, INT64_MAX, offset))
        return 1;
    PyErr_SetString(PyExc_TypeError, "a row is a plain tuple with an offset and a timestamp");
    return 0;
}

static PyObject *row_of(PyObject *first, int64_t base, int64_t index, PyObject *timestamp)
{
    PyObject *offset = base < 0 ? PyLong_FromLongLong(base)
                                : PyLong_FromUnsignedLongLong((uint64_t)base + (uint64_t)index);
    if (offset == NULL)
        return NULL;
    Py_ssize_t size = PyTuple_GET_SIZE(first);
    PyTupleObject *row = untracked_tuple(Py_TYPE(first), size);
    if (row != NULL) {
        int cyclic = 0;
        PyObject **to = row->ob_item;
        for (Py_ssize_t i = 0; i < size; i++) {
            to[i] = Py_NewRef(i == ROW_OFFSET      ? offset
                              : i == ROW_TIMESTAMP ? timestamp
                                                   : PyTuple_GET_ITEM(first, i));
            cyclic |= PyType_IS_GC(Py_TYPE(to[i]));
        }
        /* Text and numbers cannot be part of a cycle. */
        if (cyclic)
            PyObject_GC_Track(row);
    }
    Py_DECREF(offset);
    return (PyObject *)row;
}

/* Hands the current exception to `on_raised`; -1: that raised one. */
static int hand_over(PyObject *on_raised)
{
    PyObject *type, *raised, *traceback;
    PyErr_Fetch(&type, &raised, &traceback);
    PyErr_NormalizeException(&type, &raised, &traceback);
    if (traceback != NULL)
        PyException_SetTraceback(raised, traceback);
    PyObject *answer = PyObject_CallOneArg(on_raised, raised);
    Py_XDECREF(type);
    Py_XDECREF(raised);
    Py_XDECREF(traceback);
    Py_XDECREF(answer);
    return answer == NULL ? -1 : 0;
}

/* `run` is first index, timestamp and callback. */
static int call_run(PyObject *const *run, PyObject *end, PyObject *outcome, PyObject *on_raised)
{
    int failed = PyExceptionInstance_Check(outcome);
    int64_t index, stop, base = 0;
    if (!small_number(run[0], &index) || !small_number(end, &stop)
        || (!failed && !offset_in(outcome, &base)))
        return -1;
    for (; index < stop; index++) {
        PyObject *row = failed ? Py_NewRef(Py_None) : row_of(outcome, base, index, run[1]);
        if (row == NULL)
            return -1;
        PyObject *stack[] = {NULL, failed ? outcome : Py_None, row};
        PyObject *answer =
            PyObject_Vectorcall(run[2], stack + 1, 2 | PY_VECTORCALL_ARGUMENTS_OFFSET, NULL);
        Py_DECREF(row);
        if (answer != NULL
            && (PyCoro_CheckExact(answer) || PyGen_CheckExact(answer)
                || PyAsyncGen_CheckExact(answer))) {
            Py_SETREF(answer, PyObject_CallOneArg(on_raised, answer));
            if (answer == NULL)
                return -1;
        }
        Py_XDECREF(answer);
        if (answer == NULL && hand_over(on_raised) < 0)
            return -1;
    }
    return 0;
}

PyObject *speed_call_back(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    (void)module;
    /* A copy, which no callback can change. */
    PyObject *calls = has_arguments("call_back", nargs, 4, 4) ? PySequence_Tuple(args[0]) : NULL;
    if (calls == NULL)
        return NULL;
    Py_ssize_t size = PyTuple_GET_SIZE(calls);
    int failed = 0;
    for (Py_ssize_t at = 0; at + 3 <= size && !failed; at += 3) {
        PyObject **run = PySequence_Fast_ITEMS(calls) + at;
        if (run[2] != Py_None)
            failed = call_run(run, at + 3 < size ? run[3] : args[1], args[2], args[3]) < 0;
    }
    Py_DECREF(calls);
    return failed ? NULL : Py_NewRef(Py_None);
}

/* `run` is batch, first index, count and timestamp. */
static int locate_run(PyObject *const *run, PyObject *first_rows, PyObject *rows)
{
    PyObject *first = PyObject_GetItem(first_rows, run[0]);
    int64_t base, index, count;
    int failed = first == NULL || !offset_in(first, &base) || !small_number(run[1], &index)
                 || !small_number(run[2], &count);
    for (int64_t i = 0; !failed && i < count; i++) {
        PyObject *row = row_of(first, base, index + i, run[3]);
        failed = speed_append_all(rows, &row, 1) < 0;
    }
    Py_XDECREF(first);
    return -failed;
}

PyObject *speed_locate(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    (void)module;
    PyObject *runs = has_arguments("locate", nargs, 2, 2) ? PySequence_Tuple(args[0]) : NULL;
    if (runs == NULL)
        return NULL;
    PyObject *rows = PyList_New(0);
    for (Py_ssize_t at = 0; rows != NULL && at + 4 <= PyTuple_GET_SIZE(runs); at += 4)
        if (locate_run(PySequence_Fast_ITEMS(runs) + at, args[1], rows) < 0)
            Py_CLEAR(rows);
    Py_DECREF(runs);
    return rows;
}
