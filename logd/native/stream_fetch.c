/* Writes a FetchResponse of proto/logd/v1/log.proto for the cursors of logd's own Fetch stream.
 *
 * `FetchSession` and `next_response` in logd/rpc/fetch.py are the definition. */

#include "tails.h"

enum { TAG_PARTITION = 1 << 3 | 2, TAG_RECORDS = 3 << 3 | 2 };
enum {
    FIELD_ID = 1, FIELD_HIGH_WATERMARK = 4, FIELD_LOG_START, FIELD_NEXT_OFFSET, FIELD_LEADER_EPOCH,
    FIELD_PREFERRED_REPLICA,
};
/* Seven fields with a tag of one byte each, apart from the records. */
enum { FIELDS_BYTES_MAX = 7 * (1 + VARINT_BYTES_MAX) };

static int write_frame(cursor *it, span records, buffer *message)
{
    const tail_terms *terms = &it->tail->terms;
    const int64_t high_watermark = it->tail->owner->high_watermark;
    uint8_t before[FIELDS_BYTES_MAX], behind[FIELDS_BYTES_MAX];
    uint8_t *head = put_field(before, FIELD_ID, (uint64_t)it->id);
    if (records.size) {
        *head = TAG_RECORDS;
        head = put_varint(head + 1, (uint64_t)records.size);
    }
    uint8_t *rest = put_field(behind, FIELD_HIGH_WATERMARK, (uint64_t)high_watermark);
    rest = put_field(rest, FIELD_LOG_START, (uint64_t)terms->start_offset);
    rest = put_field(rest, FIELD_NEXT_OFFSET, (uint64_t)high_watermark);
    rest = put_field(rest, FIELD_LEADER_EPOCH, (uint64_t)terms->read_epoch);
    rest = put_field(rest, FIELD_PREFERRED_REPLICA, UINT64_MAX);
    const span parts[] = {{before, head - before}, records, {behind, rest - behind}};
    const size_t size = (size_t)(parts[0].size + parts[1].size + parts[2].size);
    uint8_t *to = reserve(message, 1 + VARINT_BYTES_MAX + size);
    if (to == NULL)
        return -1;
    *to = TAG_PARTITION;
    to = put_varint(to + 1, size);
    for (const span *each = parts; each < parts + Py_ARRAY_LENGTH(parts); to += each++->size)
        if (each->size)
            memcpy(to, each->at, (size_t)each->size);
    message->size = (size_t)(to - message->at);
    it->next_offset = high_watermark;
    it->next_start = terms->start_offset;
    it->next_bytes = records.size;
    return 0;
}

PyObject *reader_encode_frames(tail_reader *self, PyObject *bytes_max)
{
    const int64_t room = PyLong_AsLongLong(bytes_max);
    PyObject *told = PyList_New(0), *left = PyList_New(0), *result = NULL;
    buffer message = {0};
    long long size = 0;
    for (cursor *it; !PyErr_Occurred() && (it = self->touched) != NULL;) {
        span found;
        if (!it->tail->has_terms) {
            /* This calls Python, which may close the cursor. */
            need_terms(it->tail);
            continue;
        }
        untouch_cursor(it);
        if (!read_news(it, &found) || (found.size && size + found.size > room)) {
            PyList_Append(left, (PyObject *)it);
        } else if (found.size || it->told_end != it->tail->owner->high_watermark
                   || it->told_start != it->tail->terms.start_offset) {
            size += found.size;
            if (write_frame(it, found, &message) == 0)
                PyList_Append(told, (PyObject *)it);
        }
    }
    if (!PyErr_Occurred())
        result = Py_BuildValue("y#LOO", message.size ? (const char *)message.at : "",
                               (Py_ssize_t)message.size, size, told, left);
    release(&message);
    Py_XDECREF(told);
    Py_XDECREF(left);
    return result;
}

PyObject *reader_advance(tail_reader *self, PyObject *cursors)
{
    if (!PyList_Check(cursors))
        return PyErr_Format(PyExc_TypeError, "advance takes a list of cursors");
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(cursors); i++) {
        cursor *it = (cursor *)PyList_GET_ITEM(cursors, i);
        /* Sending may have ended the stream. */
        if (!Py_IS_TYPE(it, &cursor_type) || it->reader != self)
            continue;
        if (count_read(it, it->next_offset, it->next_bytes) < 0)
            return NULL;
        it->offset = it->told_end = it->next_offset;
        it->told_start = it->next_start;
    }
    Py_RETURN_NONE;
}
