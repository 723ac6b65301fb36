/* Walks over consecutive stored batches; the twin of chain.py.
 *
 * The checksum is computed here, because a call of the package crc32c needs the GIL. */

#include "standalone.h"

enum {
    FLAGS_AT = 22,
    CONTROL_BIT = 0x20,
    MARKER_BITS = 0x30,
    /* Less is verified sooner than another thread would give the GIL back. */
    WITH_GIL_BYTES_MAX = 256 * 1024,
};

PyObject *native_verify_chain(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer data;
    long long offset, limit, epoch;
    if (!PyArg_ParseTuple(args, "y*LLL", &data, &offset, &limit, &epoch))
        return NULL;
    /* The first call fills tables, which needs the GIL. */
    native_crc32c(0, NULL, 0);
    PyThreadState *thread = data.len > WITH_GIL_BYTES_MAX ? PyEval_SaveThread() : NULL;
    long long at = 0;
    while (0 <= offset && offset < limit && data.len - at >= FIXED_BYTES) {
        const uint8_t *head = (const uint8_t *)data.buf + at;
        int64_t size = (int64_t)(int32_t)get_be(head + LENGTH_AT, 4) + LENGTH_PREFIX_BYTES;
        int64_t delta = (int32_t)get_be(head + LAST_DELTA_AT, 4);
        if (size < FIXED_BYTES || size > data.len - at || delta < 0 || delta >= limit - offset
            || (int64_t)get_be(head, 8) != offset || (int32_t)get_be(head + EPOCH_AT, 4) != epoch
            || head[MAGIC_AT] != MAGIC
            || native_crc32c(0, head + CRC_POSITION, size - CRC_POSITION)
                   != get_be(head + CRC_FIELD_POSITION, 4))
            break;
        at += size;
        offset += delta + 1;
    }
    if (thread != NULL)
        PyEval_RestoreThread(thread);
    PyBuffer_Release(&data);
    return Py_BuildValue("LL", at, offset);
}

PyObject *native_pass_visible(PyObject *module, PyObject *args)
{
    (void)module;
    Py_buffer data;
    long long bytes_max, at = 0, last_size = 0;
    if (!PyArg_ParseTuple(args, "y*L", &data, &bytes_max))
        return NULL;
    long long stop = Py_MIN(data.len, bytes_max);
    while (at + FIXED_BYTES <= stop) {
        const uint8_t *head = (const uint8_t *)data.buf + at;
        int64_t size = (int64_t)(int32_t)get_be(head + LENGTH_AT, 4) + LENGTH_PREFIX_BYTES;
        if (get_be(head + COUNT_AT, 4) == 0 || (head[FLAGS_AT] & MARKER_BITS) == CONTROL_BIT
            || size < FIXED_BYTES || size > stop - at)
            break;
        at += size;
        last_size = size;
    }
    PyBuffer_Release(&data);
    return Py_BuildValue("LL", at, last_size);
}
