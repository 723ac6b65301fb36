/* Encodes the lines of the ledger. ledger_lines.py is the definition. */

#include "standalone.h"

enum { ID_BYTES = 16, BODY_BYTES = ID_BYTES + 4 + 8, LINE_BYTES = BODY_BYTES + 4 };

static int put_line(uint8_t *to, PyObject *key, PyObject *end_offset)
{
    const int is_pair = PyTuple_Check(key) && PyTuple_GET_SIZE(key) == 2;
    PyObject *id = is_pair ? PyTuple_GET_ITEM(key, 0) : Py_None;
    if (!PyBytes_Check(id) || PyBytes_GET_SIZE(id) != ID_BYTES
        || !PyLong_Check(PyTuple_GET_ITEM(key, 1)) || !PyLong_Check(end_offset))
        return PyErr_Format(PyExc_TypeError, "a line has an id of 16 bytes and two numbers"), -1;
    const long long partition = PyLong_AsLongLong(PyTuple_GET_ITEM(key, 1));
    if (partition < 0 || partition > UINT32_MAX)
        return PyErr_Format(PyExc_OverflowError, "a partition has 32 bits"), -1;
    memcpy(to, PyBytes_AS_STRING(id), ID_BYTES);
    put_be(to + ID_BYTES, (uint64_t)partition, 4);
    put_be(to + ID_BYTES + 4, (uint64_t)PyLong_AsLongLong(end_offset), 8);
    put_be(to + BODY_BYTES, native_crc32c(0, to, BODY_BYTES), 4);
    return PyErr_Occurred() ? -1 : 0;
}

PyObject *native_ledger_lines(PyObject *Py_UNUSED(module), PyObject *ends)
{
    if (!PyDict_Check(ends))
        return PyErr_Format(PyExc_TypeError, "the ends are a dictionary");
    PyObject *lines = PyBytes_FromStringAndSize(NULL, PyDict_GET_SIZE(ends) * LINE_BYTES);
    PyObject *key, *end_offset;
    for (Py_ssize_t at = 0, i = 0; lines != NULL && PyDict_Next(ends, &at, &key, &end_offset); i++)
        if (put_line((uint8_t *)PyBytes_AS_STRING(lines) + i * LINE_BYTES, key, end_offset) < 0)
            Py_CLEAR(lines);
    return lines;
}
