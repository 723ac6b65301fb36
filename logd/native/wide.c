/* Removal from sorted chunks of 128-bit numbers; pure_wide.py is the twin. */

#include "standalone.h"

/* As `bisect_left` in a list of integers; -1 with an exception. */
static Py_ssize_t find_chunk(PyObject *lasts, PyObject *number)
{
    Py_ssize_t start = 0, end = PyList_GET_SIZE(lasts);
    while (start < end) {
        Py_ssize_t middle = (start + end) / 2;
        PyObject *last = PyList_GetItem(lasts, middle);
        int is_lower = last ? PyObject_RichCompareBool(last, number, Py_LT) : -1;
        if (is_lower < 0)
            return -1;
        if (is_lower)
            start = middle + 1;
        else
            end = middle;
    }
    return start;
}

/* Removes a number and replaces `high` and `low` with the next one. Returns 1, or 0 if that is
 * left to the fallback, or -1 with an exception. */
static int remove_from(PyObject *chunk, Py_ssize_t every, uint64_t *high, uint64_t *low)
{
    Py_buffer first, second;
    if (!PyArg_ParseTuple(chunk, "y*y*", &first, &second))
        return -1;
    const uint64_t *highs = first.buf, *lows = second.buf;
    Py_ssize_t size = Py_MIN(first.len, second.len) / 8, at = 0;
    /* A chunk is seldom in the cache. Its lines load side by side, and a scan follows them. */
    for (Py_ssize_t i = 0; i < size; i += 8)
        __builtin_prefetch(highs + i);
    while (at + 8 < size && highs[at + 8] < *high)
        at += 8;
    for (Py_ssize_t i = at; i < size; i += 8)
        __builtin_prefetch(lows + i);
    while (at < size && (highs[at] != *high || lows[at] != *low))
        at++;
    int is_simple = at + 1 < size && size % every;
    if (is_simple) {
        *high = highs[at + 1];
        *low = lows[at + 1];
    }
    PyBuffer_Release(&first);
    PyBuffer_Release(&second);
    for (int half = 0; is_simple && half < 2; half++)
        if (PySequence_DelItem(PyTuple_GET_ITEM(chunk, half), at) < 0)
            return -1;
    return is_simple;
}

static PyObject *join_halves(uint64_t high, uint64_t low, PyObject *half_bits)
{
    if (high == 0)
        return PyLong_FromUnsignedLongLong(low);
    PyObject *upper = PyLong_FromUnsignedLongLong(high), *lower = PyLong_FromUnsignedLongLong(low);
    PyObject *shifted = upper && lower ? PyNumber_Lshift(upper, half_bits) : NULL;
    PyObject *number = shifted ? PyNumber_Or(shifted, lower) : NULL;
    Py_XDECREF(upper);
    Py_XDECREF(lower);
    Py_XDECREF(shifted);
    return number;
}

typedef struct {
    PyObject *chunks, *lasts, *shared, *fallback, *half_bits;
    Py_ssize_t every;
    unsigned int group_shift;
} wide_set;

static PyObject *remove_one(const wide_set *set, PyObject *number)
{
    PyObject *upper = PyNumber_Rshift(number, set->half_bits);
    if (upper == NULL)
        return NULL;
    uint64_t high = PyLong_AsUnsignedLongLongMask(upper);
    uint64_t low = PyLong_AsUnsignedLongLongMask(number);
    Py_DECREF(upper);
    Py_ssize_t index = PyErr_Occurred() ? -1 : find_chunk(set->lasts, number);
    PyObject *chunk = index < 0 ? NULL : PySequence_GetItem(set->chunks, index);
    if (chunk == NULL)
        return NULL;
    uint64_t next_high = high, next_low = low;
    int removed = 0;
    if (index < PyByteArray_GET_SIZE(set->shared) && !PyByteArray_AS_STRING(set->shared)[index])
        removed = set->every > 0 ? remove_from(chunk, set->every, &next_high, &next_low) : 0;
    Py_DECREF(chunk);
    if (removed <= 0)
        return removed < 0 ? NULL : PyObject_CallOneArg(set->fallback, number);
    if ((high ^ next_high) >> set->group_shift % 64)
        return PyLong_FromLong(0);
    return join_halves(next_high - high - (next_low < low), next_low - low, set->half_bits);
}

PyObject *native_remove_wide(PyObject *Py_UNUSED(module), PyObject *args)
{
    wide_set set;
    PyObject *numbers;
    if (!PyArg_ParseTuple(args, "OI(OO!Y)nO:remove_wide", &numbers, &set.group_shift, &set.chunks,
                          &PyList_Type, &set.lasts, &set.shared, &set.every, &set.fallback))
        return NULL;
    set.half_bits = PyLong_FromLong(64);
    PyObject *found = set.half_bits ? PySequence_List(numbers) : NULL;
    for (Py_ssize_t i = 0; found != NULL && i < PyList_GET_SIZE(found); i++) {
        PyObject *gap = remove_one(&set, PyList_GET_ITEM(found, i));
        if (gap == NULL || PyList_SetItem(found, i, gap) < 0)
            Py_CLEAR(found);
    }
    Py_XDECREF(set.half_bits);
    return found;
}
