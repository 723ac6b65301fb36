/* Reads Kafka's Fetch request, and answers it from the tails if they have all that it lacks.
 *
 * logd/kafka/fetch.py is the definition. A Fetch changes only what its entries say, and saying that
 * again is no change. So Python can take a request over at any moment before its response. */

#include "kafka_wire.h"
#include "tails.h"

/* Versions of Fetch: those that are known here, and the first with each feature. */
enum {
    FETCH_KEY = 1, FETCH_OLDEST = 4, WITH_START = 5, WITH_SESSIONS = 7, WITH_EPOCH = 9,
    WITH_RACK = 11, FETCH_FLEXIBLE = 12, BY_ID = 13, WITHOUT_REPLICA_ID = 15,
};
enum { TOPIC_ID_BYTES = 16, NO_SESSION = -1 };
/* No fixed part of a response, of a topic or of a partition's answer is larger. */
enum { PART_BYTES_MAX = 56 };

/* ---- requests -------------------------------------------------------------------------------- */

/* The cursors of the topic that is named next, by their partitions. NULL makes the reader fail. */
static PyObject *take_topic(const tail_reader *self, reader *from, PyObject *topics)
{
    const span name = take(from, self->version >= BY_ID ? TOPIC_ID_BYTES : take_length(from, 2));
    PyObject *key = from->failed ? NULL : PyBytes_FromStringAndSize((char *)name.at, name.size);
    PyObject *found = key == NULL ? NULL : PyDict_GetItemWithError(topics, key);
    Py_XDECREF(key);
    from->failed |= found == NULL || !PyDict_Check(found);
    return from->failed ? NULL : found;
}

static cursor *find_cursor(const tail_reader *self, reader *from, PyObject *cursors, span number)
{
    PyObject *key = from->failed ? NULL : PyLong_FromLongLong(signed_at(number.at, 4));
    cursor *found = key == NULL ? NULL : (cursor *)PyDict_GetItemWithError(cursors, key);
    Py_XDECREF(key);
    from->failed |= found == NULL || !Py_IS_TYPE(found, &cursor_type) || found->reader != self
                    || found->topic == NULL;
    return from->failed ? NULL : found;
}

static void take_entry(tail_reader *self, reader *from, PyObject *cursors)
{
    const int offset_at = self->version >= WITH_EPOCH ? 8 : 4;
    const int skipped = (from->flexible ? 4 : 0) + (self->version >= WITH_START ? 8 : 0);
    const span entry = take(from, offset_at + 8 + skipped + 4);
    take_no_tags(from);
    cursor *it = find_cursor(self, from, cursors, entry);
    cursor **place = it == NULL ? NULL : (cursor **)reserve(&self->listed, sizeof it);
    /* Python lists a partition once that a request names twice. */
    if ((from->failed = place == NULL || it->request == self->requests))
        return;
    *place = it;
    self->listed.size += sizeof it;
    it->request = self->requests;
    memcpy(it->entry, entry.at, (size_t)(it->entry_bytes = (char)entry.size));
    it->leader_epoch = self->version >= WITH_EPOCH ? signed_at(entry.at + 4, 4) : -1;
    it->offset = signed_at(entry.at + offset_at, 8);
    it->last_epoch = from->flexible ? signed_at(entry.at + 16, 4) : -1;
    it->bytes_max = signed_at(entry.at + entry.size - 4, 4);
    if (it->is_forgotten)
        it->told_end = -1;
    it->is_forgotten = 0;
    touch_cursor(it);
}

static void take_topics(tail_reader *self, reader *from, PyObject *topics)
{
    const int32_t count = take_length(from, 4);
    from->failed |= count < (self->is_full ? 1 : 0);
    PyObject *before = NULL;
    for (int32_t left = count; left > 0 && !from->failed; left--) {
        PyObject *cursors = take_topic(self, from, topics);
        /* A full response lists such a topic twice too. */
        from->failed |= cursors == before;
        before = cursors;
        for (int32_t entries = take_count(from); entries > 0 && !from->failed; entries--)
            take_entry(self, from, cursors);
        take_no_tags(from);
    }
}

static void take_forgotten(tail_reader *self, reader *from, PyObject *topics)
{
    const int32_t count = take_length(from, 4);
    from->failed |= count < 0 || (count && self->is_full);
    for (int32_t left = count; left > 0 && !from->failed; left--) {
        PyObject *cursors = take_topic(self, from, topics);
        for (int32_t numbers = take_count(from); numbers > 0 && !from->failed; numbers--) {
            cursor *it = find_cursor(self, from, cursors, take(from, 4));
            if (it != NULL) {
                untouch_cursor(it);
                it->is_forgotten = 1;
            }
        }
        take_no_tags(from);
    }
}

PyObject *reader_take_fetch(tail_reader *self, PyObject *args)
{
    PyObject *topics, *client_id;
    Py_buffer frame;
    int is_committed, session_id, epoch;
    if (!PyArg_ParseTuple(args, "y*O!Sipii", &frame, &PyDict_Type, &topics, &client_id,
                          &self->version, &is_committed, &session_id, &epoch))
        return NULL;
    reader from = {frame.buf, (uint8_t *)frame.buf + frame.len, 0, self->version < FETCH_OLDEST};
    self->has_request = self->wants_news = 0;
    self->is_committed = (char)is_committed;
    self->is_full = epoch == NO_SESSION;
    self->listed.size = 0;
    self->requests++;
    take(&from, 4);
    from.failed |= take_number(&from, 2) != FETCH_KEY;
    from.failed |= take_number(&from, 2) != self->version;
    self->correlation_id = take_number(&from, 4);
    const span named = take_nullable(&from);
    from.failed |= named.size != PyBytes_GET_SIZE(client_id)
                   || (named.size && memcmp(named.at, PyBytes_AS_STRING(client_id), named.size));
    from.flexible = self->version >= FETCH_FLEXIBLE;
    take_no_tags(&from);
    take(&from, self->version < WITHOUT_REPLICA_ID ? 4 : 0);
    const int32_t wait_ms = take_number(&from, 4);
    self->min_bytes = take_number(&from, 4);
    self->bytes_max = take_number(&from, 4);
    from.failed |= take_number(&from, 1) != is_committed;
    const int has_sessions = self->version >= WITH_SESSIONS;
    from.failed |= (has_sessions ? take_number(&from, 4) : 0) != session_id && !self->is_full;
    from.failed |= (has_sessions ? take_number(&from, 4) : NO_SESSION) != epoch;
    /* A full request is answered for the partitions that it names. */
    while (self->is_full && self->touched != NULL)
        untouch_cursor(self->touched);
    take_topics(self, &from, topics);
    if (has_sessions)
        take_forgotten(self, &from, topics);
    /* Python says what is wrong with a text. */
    const span rack = self->version >= WITH_RACK ? take(&from, take_length(&from, 2)) : (span){0};
    for (Py_ssize_t i = 0; i < rack.size; i++)
        from.failed |= rack.at[i] >= 0x80;
    take_no_tags(&from);
    self->has_request = !from.failed && from.at == from.end;
    PyBuffer_Release(&frame);
    if (PyErr_Occurred())
        return NULL;
    return self->has_request ? PyLong_FromLong(wait_ms) : Py_NewRef(Py_None);
}

/* ---- responses ------------------------------------------------------------------------------- */

static int is_same_leadership(const cursor *it)
{
    const int64_t epoch = it->tail->terms.read_epoch;
    /* Python looks in the log for an older epoch of the client's last record. */
    return it->leader_epoch == -1 ? it->last_epoch < 0 || it->last_epoch >= epoch
                                  : it->leader_epoch == epoch;
}

/* Drops the touched cursors that have no news, and counts what the others lack. Returns 0 if one
 * needs Python. */
static int survey(tail_reader *self)
{
    for (cursor *each = self->touched; each != NULL; each = each->next_touched) {
        if (need_terms(each->tail) < 0)
            return -1;
        /* That may have called Python, which ends the request if it closes a cursor. */
        if (!self->has_request)
            return 0;
    }
    self->records_bytes = self->partitions_read = 0;
    for (cursor *each = self->touched, *next; each != NULL; each = next) {
        const tail_terms *terms = &each->tail->terms;
        next = each->next_touched;
        span found = {0};
        if (!self->is_full || each->request == self->requests) {
            if (!read_news(each, &found) || !is_same_leadership(each)
                || found.size > Py_MAX(each->bytes_max, 0))
                return 0;
            self->records_bytes += found.size;
            self->partitions_read += found.size > 0;
        }
        const int is_told =
            each->told_end == each->tail->owner->high_watermark
            && each->told_start == terms->start_offset;
        if (!found.size && (self->is_full || is_told))
            untouch_cursor(each);
    }
    return self->records_bytes <= self->bytes_max;
}

static int by_id(const void *first, const void *second)
{
    const long long one = (*(cursor *const *)first)->id, other = (*(cursor *const *)second)->id;
    return (one > other) - (one < other);
}

/* An incremental response lists the cursors with news, those of a topic together. */
static int list_touched(tail_reader *self)
{
    self->listed.size = 0;
    for (cursor *each = self->touched; each != NULL; each = each->next_touched) {
        cursor **place = (cursor **)reserve(&self->listed, sizeof each);
        if (place == NULL)
            return -1;
        *place = each;
        self->listed.size += sizeof each;
    }
    if (self->listed.size)
        qsort(self->listed.at, self->listed.size / sizeof(cursor *), sizeof(cursor *), by_id);
    return 0;
}

static uint8_t *put_answer(const tail_reader *self, cursor *it, uint8_t *to)
{
    const int flexible = self->version >= FETCH_FLEXIBLE;
    const tail_terms *terms = &it->tail->terms;
    span found = {0};
    /* It stays touched until a request has moved it behind these records. */
    if (it->back_touched != NULL && read_news(it, &found) && !found.size)
        untouch_cursor(it);
    it->told_end = it->tail->owner->high_watermark;
    it->told_start = terms->start_offset;
    to = put(put(to, it->id & INT32_MAX, 4), 0, 2); /* no error */
    to = put(put(to, it->told_end, 8), it->told_end, 8);
    to = put(to, it->told_start, self->version >= WITH_START ? 8 : 0);
    to = put_length(to, flexible, self->is_committed ? 0 : -1, 4); /* no aborted transactions */
    to = put(to, -1, self->version >= WITH_RACK ? 4 : 0);          /* no preferred replica */
    to = put_length(to, flexible, found.size, 4);
    if (found.size)
        memcpy(to, found.at, (size_t)found.size);
    it->next_bytes = found.size;
    return put(to + found.size, 0, flexible);
}

static PyObject *write_response(tail_reader *self, int session_id)
{
    const int flexible = self->version >= FETCH_FLEXIBLE;
    cursor **const listed = (cursor **)self->listed.at;
    const Py_ssize_t count = (Py_ssize_t)(self->listed.size / sizeof *listed);
    Py_ssize_t topics = 0, size = PART_BYTES_MAX * (count + 1) + self->records_bytes;
    for (Py_ssize_t i = 0; i < count; i++) {
        if (!i || listed[i]->topic != listed[i - 1]->topic) {
            topics++;
            size += PART_BYTES_MAX + PyBytes_GET_SIZE(listed[i]->topic);
        }
    }
    PyObject *frame = PyBytes_FromStringAndSize(NULL, size);
    if (frame == NULL)
        return NULL;
    uint8_t *const start = (uint8_t *)PyBytes_AS_STRING(frame);
    uint8_t *to = put(put(start + 4, self->correlation_id, 4), 0, flexible);
    to = put(to, 0, 4); /* no throttle time */
    if (self->version >= WITH_SESSIONS)
        to = put(put(to, 0, 2), session_id, 4); /* no error */
    to = put_length(to, flexible, topics, 4);
    for (Py_ssize_t i = 0, next; i < count;) {
        PyObject *topic = listed[i]->topic;
        for (next = i + 1; next < count && listed[next]->topic == topic;)
            next++;
        if (self->version < BY_ID)
            to = put_length(to, flexible, PyBytes_GET_SIZE(topic), 2);
        memcpy(to, PyBytes_AS_STRING(topic), (size_t)PyBytes_GET_SIZE(topic));
        for (to = put_length(to + PyBytes_GET_SIZE(topic), flexible, next - i, 4); i < next; i++)
            to = put_answer(self, listed[i], to);
        to = put(to, 0, flexible);
    }
    to = put(to, 0, flexible);
    put(start, to - start - 4, 4);
    self->has_request = 0;
    for (Py_ssize_t i = 0; i < count && !PyErr_Occurred(); i++)
        count_read(listed[i], listed[i]->told_end, listed[i]->next_bytes);
    if (PyErr_Occurred())
        Py_CLEAR(frame);
    else
        _PyBytes_Resize(&frame, to - start);
    return frame;
}

PyObject *reader_answer_fetch(tail_reader *self, PyObject *args)
{
    long long room;
    int may_wait, session_id;
    if (!PyArg_ParseTuple(args, "Lpi", &room, &may_wait, &session_id))
        return NULL;
    self->wants_news = 0;
    const int is_served = self->has_request ? survey(self) : 0;
    if (is_served <= 0)
        return is_served < 0 ? NULL : Py_NewRef(Py_None);
    if (may_wait && self->records_bytes < Py_MIN(self->min_bytes, Py_MAX(self->bytes_max, 1))) {
        self->wants_news = 1;
        return PyBytes_FromStringAndSize("", 0);
    }
    if (self->records_bytes > room)
        return PyBytes_FromStringAndSize("", 0);
    if (!self->is_full && list_touched(self) < 0)
        return NULL;
    return write_response(self, session_id);
}
