/* Verifies a producer's batch; logd_wire/produced.py says what defines that. */

#include "decode.h"

PyObject *speed_produced_header(PyObject *module, PyObject *bytes)
{
    speed_state *state = PyModule_GetState(module);
    batch found;
    if (!PyBytes_CheckExact(bytes) || !speed_find_batch(state, bytes, 0, &found)
        || found.size != PyBytes_GET_SIZE(bytes))
        Py_RETURN_NONE;
    const batch_fields *it = &found.fields;
    const uint8_t *head = (const uint8_t *)PyBytes_AS_STRING(bytes);
    uint32_t crc;
    if (speed_crc(state, head + CRC_POSITION, (size_t)found.size - CRC_POSITION, &crc) < 0)
        return NULL;
    if (crc != get_be(head + CRC_FIELD_POSITION, 4) || it->attributes & ~CODEC_MASK
        || it->records_count != it->last_offset_delta + 1 || it->base_timestamp < -1
        || it->max_timestamp < -1
        || (it->producer_id >= 0 && (it->producer_epoch < 0 || it->base_sequence < 0)))
        Py_RETURN_NONE;
    const int64_t values[] = {
        it->base_offset, found.size - LENGTH_PREFIX_BYTES, it->leader_epoch, MAGIC, crc,
        it->attributes, it->last_offset_delta, it->base_timestamp, it->max_timestamp,
        it->producer_id, it->producer_epoch, it->base_sequence, it->records_count,
    };
    enum { COUNT = sizeof values / sizeof values[0] };
    PyTupleObject *header = untracked_tuple((PyTypeObject *)state->batch_header, COUNT);
    for (int i = 0; header != NULL && i < COUNT; i++)
        header->ob_item[i] = PyLong_FromLongLong(values[i]);
    if (PyErr_Occurred())
        Py_CLEAR(header);
    return (PyObject *)header;
}
