/* A node's steps for a small produce request; logd_wire/produced.py says what defines each.
 *
 * A helper that fails may or may not have set an exception. `or_none` turns both into None, so that
 * the Python code reports what is wrong. */

#include "decode.h"

enum {
    /* Python reads a larger batch as a view. */
    SMALL_BATCH_BYTES = 16 * 1024,
    /* Such a frame has fewer elements than a request may have, and no string that is too long. */
    SMALL_FRAME_BYTES = 32 * 1024,
    RESPONSE_BYTES_MAX = 16 * 1024,
    /* No fixed part of a response, a topic or a partition is larger, with all ends behind it. */
    PART_BYTES_MAX = 64,
};

/* Versions of Produce: those that are known here, and the first with each feature. */
enum { OLDEST = 3, WITH_LOG_START = 5, WITH_MESSAGE = 8, FLEXIBLE = 9, ADDING = 12, NEWEST = 12 };

/* The fields of a Request, and those of a ProduceOutcome that a response has. */
enum { VERSION, CORRELATION_ID, CLIENT_ID, TRANSACTIONAL, ACKS, TIMEOUT, TOPICS, BATCHES, FIELDS };
enum { BASE_OFFSET = 0, LOG_START_OFFSET = 5, LOG_APPEND_TIME = 7 };

static PyObject *or_none(PyObject *result)
{
    if (result != NULL)
        return result;
    PyErr_Clear();
    Py_RETURN_NONE;
}

/* A tuple of the class `type`. It takes the references of `items`, and fails if one is NULL. */
static PyObject *row_of(PyObject *type, PyObject **items, int count)
{
    int whole = speed_is_plain_tuple(type);
    for (int i = 0; i < count; i++)
        whole &= items[i] != NULL;
    PyTupleObject *row = whole ? untracked_tuple((PyTypeObject *)type, count) : NULL;
    for (int i = 0; i < count; i++) {
        if (row != NULL)
            row->ob_item[i] = items[i];
        else
            Py_XDECREF(items[i]);
    }
    return (PyObject *)row;
}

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
    PyObject *items[COUNT];
    for (int i = 0; i < COUNT; i++)
        items[i] = PyLong_FromLongLong(values[i]);
    return or_none(row_of(state->batch_header, items, COUNT));
}

/* ---- requests -------------------------------------------------------------------------------- */

/* The unread part of a frame. Once it has `failed`, nothing more is read. */
typedef struct {
    const uint8_t *at, *end;
    int flexible, failed;
} reader;

static const char *take(reader *from, int64_t size)
{
    from->failed |= size < 0 || size > from->end - from->at;
    if (from->failed)
        return NULL;
    from->at += size;
    return (const char *)from->at - size;
}

/* An unsigned byte, or a signed number of 2 or 4 bytes. */
static int32_t take_number(reader *from, int bytes)
{
    const char *at = take(from, bytes);
    uint64_t value = at == NULL ? 0 : get_be((const uint8_t *)at, bytes);
    return bytes == 2 ? (int16_t)value : (int32_t)value;
}

static int32_t take_length(reader *from, int bytes)
{
    if (!from->flexible)
        return take_number(from, bytes);
    int32_t value = 0;
    for (int shift = 0; shift < 21; shift += 7) {
        int32_t byte = take_number(from, 1);
        value |= (byte & 0x7F) << shift;
        if (byte < 0x80)
            return value - 1;
    }
    from->failed = 1;
    return 0;
}

static int32_t take_count(reader *from)
{
    int32_t count = take_length(from, 4);
    from->failed |= count < 0;
    return count;
}

static void take_no_tags(reader *from)
{
    if (from->flexible && take_number(from, 1) != 0)
        from->failed = 1;
}

static PyObject *take_text(reader *from, int32_t size)
{
    const char *at = take(from, size);
    PyObject *text = at == NULL ? NULL : PyUnicode_DecodeUTF8(at, size, NULL);
    from->failed |= text == NULL;
    return text;
}

/* It takes the reference of `item`. */
static void collect(reader *from, PyObject *list, PyObject *item)
{
    from->failed |= list == NULL || item == NULL || PyList_Append(list, item) < 0;
    Py_XDECREF(item);
}

/* A topic's name and partitions; its batches go to `batches`. */
static PyObject *take_topic(reader *from, PyObject *batches)
{
    PyObject *topic[] = {take_text(from, take_length(from, 2)), PyList_New(0)};
    for (int32_t left = take_count(from); left > 0 && !from->failed; left--) {
        collect(from, topic[1], PyLong_FromLong(take_number(from, 4)));
        int32_t size = take_length(from, 4);
        const char *at = size > SMALL_BATCH_BYTES ? NULL : take(from, size);
        collect(from, batches, at == NULL ? NULL : PyBytes_FromStringAndSize(at, size));
        take_no_tags(from);
    }
    take_no_tags(from);
    return row_of((PyObject *)&PyTuple_Type, topic, 2);
}

static PyObject *take_transactional(reader *from, PyObject *type, int version)
{
    int32_t size = take_length(from, 2);
    if (size == -1 || size == 0)
        Py_RETURN_NONE;
    PyObject *items[] = {take_text(from, size), PyBool_FromLong(version >= ADDING)};
    return row_of(type, items, 2);
}

PyObject *speed_read_kafka_produce(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    (void)module;
    if (nargs != 3)
        return PyErr_Format(PyExc_TypeError, "read_kafka_produce takes 3 arguments");
    if (!PyBytes_CheckExact(args[0]) || PyBytes_GET_SIZE(args[0]) > SMALL_FRAME_BYTES)
        Py_RETURN_NONE;
    const uint8_t *frame = (const uint8_t *)PyBytes_AS_STRING(args[0]);
    reader from = {frame, frame + PyBytes_GET_SIZE(args[0]), 0, 0};
    take(&from, 4);
    int key = take_number(&from, 2), version = take_number(&from, 2);
    if (key != 0 || version < OLDEST || version > NEWEST)
        Py_RETURN_NONE;
    PyObject *items[FIELDS];
    items[VERSION] = PyLong_FromLong(version);
    items[CORRELATION_ID] = PyLong_FromLong(take_number(&from, 4));
    int32_t size = take_number(&from, 2);
    items[CLIENT_ID] = take_text(&from, size < 0 ? 0 : size);
    from.flexible = version >= FLEXIBLE;
    take_no_tags(&from);
    items[TRANSACTIONAL] = take_transactional(&from, args[2], version);
    items[ACKS] = PyLong_FromLong(take_number(&from, 2));
    items[TIMEOUT] = PyLong_FromLong(take_number(&from, 4));
    items[TOPICS] = PyList_New(0);
    items[BATCHES] = PyList_New(0);
    for (int32_t left = take_count(&from); left > 0 && !from.failed; left--)
        collect(&from, items[TOPICS], take_topic(&from, items[BATCHES]));
    take_no_tags(&from);
    if (from.failed || from.at != from.end)
        Py_CLEAR(items[VERSION]);
    return or_none(row_of(args[1], items, FIELDS));
}

/* ---- responses ------------------------------------------------------------------------------- */

typedef struct {
    uint8_t *at, *end;
    int64_t version;
    int flexible, failed;
} writer;

static int has_room(writer *to, Py_ssize_t more)
{
    to->failed |= to->end - to->at < PART_BYTES_MAX + more;
    return !to->failed;
}

static void put(writer *to, int64_t value, int bytes)
{
    put_be(to->at, (uint64_t)value, bytes);
    to->at += bytes;
}

static void put_length(writer *to, Py_ssize_t length, int bytes)
{
    if (to->flexible)
        to->at = put_varint(to->at, (uint64_t)(length + 1));
    else
        put(to, length, bytes);
}

static void put_no_tags(writer *to)
{
    put(to, 0, to->flexible);
}

/* It runs no Python code, so the lists that are being read stay as they are. */
static int64_t number_of(writer *to, PyObject *number)
{
    int wrong = 1;
    int64_t value = PyLong_Check(number) ? PyLong_AsLongLongAndOverflow(number, &wrong) : 0;
    to->failed |= wrong != 0;
    return value;
}

static int is_row(PyObject *row, Py_ssize_t last)
{
    return PyTuple_Check(row) && PyTuple_GET_SIZE(row) > last;
}

static int put_partition(writer *to, PyObject *partition, PyObject *outcome)
{
    if (!is_row(outcome, LOG_APPEND_TIME) || !has_room(to, 0))
        return 0;
    put(to, number_of(to, partition), 4);
    put(to, 0, 2); /* the error code */
    put(to, number_of(to, PyTuple_GET_ITEM(outcome, BASE_OFFSET)), 8);
    put(to, number_of(to, PyTuple_GET_ITEM(outcome, LOG_APPEND_TIME)), 8);
    if (to->version >= WITH_LOG_START)
        put(to, number_of(to, PyTuple_GET_ITEM(outcome, LOG_START_OFFSET)), 8);
    if (to->version >= WITH_MESSAGE) {
        put_length(to, 0, 4);  /* the errors of records */
        put_length(to, -1, 2); /* the message */
    }
    put_no_tags(to);
    return 1;
}

/* `*used` counts the outcomes that are written. */
static int put_topic(writer *to, PyObject *topic, PyObject *outcomes, Py_ssize_t *used)
{
    if (!is_row(topic, 1) || !PyList_Check(PyTuple_GET_ITEM(topic, 1)))
        return 0;
    PyObject *partitions = PyTuple_GET_ITEM(topic, 1);
    Py_ssize_t size, count = PyList_GET_SIZE(partitions);
    const char *name = PyUnicode_AsUTF8AndSize(PyTuple_GET_ITEM(topic, 0), &size);
    if (name == NULL || !has_room(to, size) || count > PyList_GET_SIZE(outcomes) - *used)
        return 0;
    put_length(to, size, 2);
    memcpy(to->at, name, (size_t)size);
    to->at += size;
    put_length(to, count, 4);
    for (Py_ssize_t i = 0; i < count; i++, ++*used) {
        if (!put_partition(to, PyList_GET_ITEM(partitions, i), PyList_GET_ITEM(outcomes, *used)))
            return 0;
    }
    put_no_tags(to);
    return 1;
}

PyObject *speed_write_kafka_produced(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    (void)module;
    if (nargs != 2)
        return PyErr_Format(PyExc_TypeError, "write_kafka_produced takes 2 arguments");
    PyObject *request = args[0], *outcomes = args[1];
    if (!is_row(request, TOPICS) || !PyList_Check(PyTuple_GET_ITEM(request, TOPICS))
        || !PyList_Check(outcomes))
        Py_RETURN_NONE;
    PyObject *topics = PyTuple_GET_ITEM(request, TOPICS);
    uint8_t frame[RESPONSE_BYTES_MAX];
    writer to = {frame + 4, frame + sizeof frame, 0, 0, 0};
    to.version = number_of(&to, PyTuple_GET_ITEM(request, VERSION));
    to.flexible = to.version >= FLEXIBLE;
    put(&to, number_of(&to, PyTuple_GET_ITEM(request, CORRELATION_ID)), 4);
    put_no_tags(&to);
    put_length(&to, PyList_GET_SIZE(topics), 4);
    for (Py_ssize_t i = 0, used = 0; i < PyList_GET_SIZE(topics); i++) {
        if (!put_topic(&to, PyList_GET_ITEM(topics, i), outcomes, &used))
            return or_none(NULL);
    }
    put(&to, 0, 4); /* the throttle time */
    put_no_tags(&to);
    if (to.failed || to.version < OLDEST || to.version > NEWEST)
        Py_RETURN_NONE;
    put_be(frame, (uint64_t)(to.at - frame - 4), 4);
    return PyBytes_FromStringAndSize((const char *)frame, to.at - frame);
}
