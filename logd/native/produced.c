/* Verifies a producer's batch; produced.py says what defines that. */

#include "standalone.h"

int is_produced(const batch_fields *it)
{
    return !(it->attributes & ~CODEC_MASK) && it->records_count == it->last_offset_delta + 1
           && it->base_timestamp >= -1 && it->max_timestamp >= -1
           && (it->producer_id < 0 || (it->producer_epoch >= 0 && it->base_sequence >= 0));
}

PyObject *native_produced_header(PyObject *Py_UNUSED(module), PyObject *bytes)
{
    if (!PyBytes_CheckExact(bytes))
        Py_RETURN_NONE;
    const uint8_t *head = (const uint8_t *)PyBytes_AS_STRING(bytes);
    batch_fields fields, *const it = &fields;
    int64_t size;
    if (!read_fixed_part(head, PyBytes_GET_SIZE(bytes), imported.batch_bytes_max,
                         imported.records_max, it, &size)
        || size != PyBytes_GET_SIZE(bytes))
        Py_RETURN_NONE;
    uint32_t crc;
    if (speed_crc(imported.crc32c, head + CRC_POSITION, (size_t)size - CRC_POSITION, &crc) < 0)
        return NULL;
    if (crc != get_be(head + CRC_FIELD_POSITION, 4) || !is_produced(it))
        Py_RETURN_NONE;
    const int64_t values[] = {
        it->base_offset, size - LENGTH_PREFIX_BYTES, it->leader_epoch, MAGIC, crc,
        it->attributes, it->last_offset_delta, it->base_timestamp, it->max_timestamp,
        it->producer_id, it->producer_epoch, it->base_sequence, it->records_count,
    };
    enum { COUNT = sizeof values / sizeof values[0] };
    PyTupleObject *header = untracked_tuple((PyTypeObject *)imported.batch_header, COUNT);
    for (int i = 0; header != NULL && i < COUNT; i++)
        header->ob_item[i] = PyLong_FromLongLong(values[i]);
    if (PyErr_Occurred())
        Py_CLEAR(header);
    return (PyObject *)header;
}
