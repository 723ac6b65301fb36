/* Writes the successful results of a ProduceResponse of proto/logd/v1/log.proto.
 *
 * `_response` in logd/rpc/produce.py is the definition. */

#include "native.h"

/* Nine fields with a tag of one byte each. A result's length therefore takes one byte too. */
enum { RESULT_BYTES_MAX = 2 + 9 * (1 + VARINT_BYTES_MAX) };
enum { TAG_RESULT = 1 << 3 | 2, FIELD_ID = 1, FIELD_BASE_OFFSET = 3, FIELD_IS_APPEND_TIME = 11 };

int write_stream_result(inlet *self, uint64_t id, const int64_t *outcome)
{
    uint8_t *const start = reserve(&self->results, RESULT_BYTES_MAX);
    if (start == NULL)
        return -1;
    uint8_t *to = put_field(start + 2, FIELD_ID, id);
    /* The message has these fields in the order of the outcome. */
    for (int i = BASE_OFFSET; i <= DUPLICATE; i++)
        to = put_field(to, FIELD_BASE_OFFSET + i, (uint64_t)outcome[i]);
    to = put_field(to, FIELD_IS_APPEND_TIME, outcome[LOG_APPEND_TIME] >= 0);
    start[0] = TAG_RESULT;
    start[1] = (uint8_t)(to - start - 2);
    self->results.size += (size_t)(to - start);
    self->results_count++;
    return 0;
}

PyObject *inlet_take_results(inlet *self, PyObject *Py_UNUSED(none))
{
    PyObject *message =
        PyBytes_FromStringAndSize((char *)self->results.at, (Py_ssize_t)self->results.size);
    if (message != NULL) {
        release(&self->results);
        self->results_count = 0;
    }
    return message;
}
