/* Reads Kafka's Produce request, and writes a response in which every batch has succeeded.
 *
 * logd/kafka/produce_codec.py is the definition. */

#include "kafka_wire.h"

static void take_topic(reader *from, kafka_request *into)
{
    span name = take(from, take_length(from, 2));
    for (int32_t left = take_count(from); left > 0 && !from->failed; left--, name = (span){0}) {
        const int32_t partition = take_number(from, 4);
        const span bytes = take(from, take_length(from, 4));
        take_no_tags(from);
        from->failed |= bytes.size > SMALL_BATCH_BYTES || into->count == REQUEST_BATCHES_MAX;
        if (!from->failed) {
            into->batches[into->count].topic = name;
            into->batches[into->count].bytes = bytes;
            into->batches[into->count++].partition = partition;
        }
    }
    take_no_tags(from);
}

int read_kafka_request(span frame, kafka_request *into)
{
    reader from = {frame.at, frame.at + frame.size, 0, frame.size > SMALL_REQUEST_BYTES};
    take(&from, 4);
    const int key = take_number(&from, 2);
    into->version = take_number(&from, 2);
    if (key != 0 || into->version < OLDEST || into->version > NEWEST)
        return 0;
    into->correlation_id = take_number(&from, 4);
    into->client_id = take_nullable(&from);
    from.flexible = into->version >= FLEXIBLE;
    take_no_tags(&from);
    into->transactional_id = take_nullable(&from);
    into->acks = take_number(&from, 2);
    into->timeout_ms = take_number(&from, 4);
    into->count = 0;
    for (int32_t left = take_count(&from); left > 0 && !from.failed; left--)
        take_topic(&from, into);
    take_no_tags(&from);
    return !from.failed && from.at == from.end;
}

static int list_batches(const kafka_request *it, PyObject *topics, PyObject *batches)
{
    for (int32_t i = 0; i < it->count; i++) {
        const span name = it->batches[i].topic, bytes = it->batches[i].bytes;
        if (name.at != NULL && collect(topics, Py_BuildValue("s#[]", name.at, name.size)) < 0)
            return -1;
        PyObject *topic = PyList_GET_ITEM(topics, PyList_GET_SIZE(topics) - 1);
        if (collect(PyTuple_GET_ITEM(topic, 1), PyLong_FromLong(it->batches[i].partition)) < 0
            || collect(batches, PyBytes_FromStringAndSize((char *)bytes.at, bytes.size)) < 0)
            return -1;
    }
    return 0;
}

PyObject *native_read_kafka_produce(PyObject *Py_UNUSED(module), PyObject *frame)
{
    kafka_request it;
    if (!PyBytes_CheckExact(frame)
        || !read_kafka_request((span){(uint8_t *)PyBytes_AS_STRING(frame), Py_SIZE(frame)}, &it))
        Py_RETURN_NONE;
    PyObject *topics = PyList_New(0), *batches = PyList_New(0), *fields = NULL;
    if (topics != NULL && batches != NULL && list_batches(&it, topics, batches) == 0)
        fields = Py_BuildValue("iis#s#iiOO", it.version, it.correlation_id, it.client_id.at,
                               it.client_id.size, it.transactional_id.at, it.transactional_id.size,
                               it.acks, it.timeout_ms, topics, batches);
    Py_XDECREF(topics);
    Py_XDECREF(batches);
    /* Python says what is wrong with a text. */
    PyErr_Clear();
    return fields == NULL ? Py_NewRef(Py_None) : fields;
}

/* ---- responses ------------------------------------------------------------------------------- */

/* No fixed part of a response, or of a topic with one partition, is larger. */
enum { PART_BYTES_MAX = 64 };

static uint8_t *put_partition(uint8_t *to, const slot *it, int version)
{
    const int flexible = version >= FLEXIBLE;
    to = put(put(to, it->partition, 4), 0, 2); /* no error */
    to = put(put(to, it->base_offset, 8), it->log_append_time, 8);
    if (version >= WITH_LOG_START)
        to = put(to, it->log_start_offset, 8);
    if (version >= WITH_MESSAGE) /* no errors of records, and no message */
        to = put_length(put_length(to, flexible, 0, 4), flexible, -1, 2);
    return put(to, 0, flexible); /* no tags */
}

int write_kafka_response(const request *it, buffer *frames)
{
    const int flexible = it->version >= FLEXIBLE;
    /* The names of its topics are in the request too. */
    uint8_t *const start = reserve(frames, (size_t)(it->frame_bytes + PART_BYTES_MAX * it->count));
    if (start == NULL)
        return -1;
    const slot *const end = it->slots + it->count;
    Py_ssize_t topics = 0;
    for (const slot *each = it->slots; each < end; each++)
        topics += each->topic != NULL;
    uint8_t *to = put(put(start + 4, it->correlation_id, 4), 0, flexible);
    to = put_length(to, flexible, topics, 4);
    for (const slot *each = it->slots, *next; each < end;) {
        for (next = each + 1; next < end && next->topic == NULL;)
            next++;
        Py_ssize_t size;
        const char *name = PyUnicode_AsUTF8AndSize(each->topic, &size);
        if (name == NULL)
            return -1;
        to = put_length(to, flexible, size, 2);
        memcpy(to, name, (size_t)size);
        for (to = put_length(to + size, flexible, next - each, 4); each < next; each++)
            to = put_partition(to, each, it->version);
        to = put(to, 0, flexible);
    }
    to = put(put(to, 0, 4), 0, flexible); /* the throttle time */
    put(start, to - start - 4, 4);
    frames->size += (size_t)(to - start);
    return 0;
}
