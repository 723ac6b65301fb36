/* A follower's tails take the chunks that only continue their logs, and report their new ends.
 *
 * `PartitionFollower` is the definition. Its state is ASKED, or WRITING while `is_writing`. */

#include "tails.h"

/* The fields of a `ReplicaChunk`. From `DIVERGING` on, a plain one has nothing that is true. */
enum {
    KEY, EPOCH, RECORDS, TIME, HIGH_WATERMARK, LOG_START, REPLICATED_END, FORGOTTEN_END, DIVERGING,
    CHUNK_FIELDS = DIVERGING + 5
};

PyObject *tail_follow(tail *self, PyObject *args)
{
    receiver *from;
    PyObject *reply;
    long long epoch, end_offset, log_start, leader_high_watermark;
    if (!PyArg_ParseTuple(args, "O!OLLLL", &receiver_type, &from, &reply, &epoch, &end_offset,
                          &log_start, &leader_high_watermark)
        || require(self->role == NO_ROLE, "a tail has one role at a time") < 0
        || PyDict_SetItem(from->by_key, self->key, (PyObject *)self) < 0)
        return NULL;
    self->role = FOLLOWER;
    self->receiver = (receiver *)Py_NewRef(from);
    self->reply = Py_NewRef(reply);
    self->role_epoch = epoch;
    self->own_end = end_offset;
    self->log_start = log_start;
    self->leader_high_watermark = leader_high_watermark;
    Py_RETURN_NONE;
}

static PyObject *take_chunk(tail *it)
{
    PyObject *chunk = it->chunk;
    it->chunk = NULL;
    count_open(it, -PyBytes_GET_SIZE(PyTuple_GET_ITEM(chunk, RECORDS)), -1);
    return chunk;
}

PyObject *tail_stop_following(tail *self, PyObject *Py_UNUSED(none))
{
    if (require(self->role == FOLLOWER, "the tail follows") < 0
        || PyDict_DelItem(self->receiver->by_key, self->key) < 0)
        return NULL;
    PyObject *chunk = self->chunk == NULL ? Py_NewRef(Py_None) : take_chunk(self);
    PyObject *is_writing = self->is_writing ? Py_True : Py_False;
    self->role = NO_ROLE;
    self->is_writing = 0;
    Py_CLEAR(self->receiver);
    Py_CLEAR(self->reply);
    return Py_BuildValue("LLON", (long long)self->own_end, (long long)self->leader_high_watermark,
                         is_writing, chunk);
}

static void follow_high_watermark(tail *it)
{
    const int64_t known = Py_MIN(it->leader_high_watermark, it->own_end);
    it->owner->high_watermark = Py_MAX(it->owner->high_watermark, known);
}

int append_chunk(tail *it)
{
    PyObject *records = PyTuple_GET_ITEM(it->chunk, RECORDS);
    const span batches = {(uint8_t *)PyBytes_AS_STRING(records), PyBytes_GET_SIZE(records)};
    const int64_t append_ms = PyLong_AsLongLong(PyTuple_GET_ITEM(it->chunk, TIME));
    /* The batches are verified against the log's epoch, so they must name the leader's. */
    if (batches.size < FIXED_BYTES || signed_at(batches.at + EPOCH_AT, 4) != it->role_epoch)
        return 0;
    /* The append calls Python. */
    PyObject *chunk = Py_NewRef(it->chunk), *reply = Py_NewRef(it->reply);
    int result = append_copied(it, batches, append_ms, 1, reply);
    if (result >= 0 && require(it->chunk == chunk, "an append ends no role") < 0)
        result = -1;
    if (result > 0)
        Py_DECREF(take_chunk(it));
    Py_DECREF(chunk);
    Py_DECREF(reply);
    return result;
}

int report_position(tail *it)
{
    receiver *to = it->receiver;
    it->is_writing = 0;
    if (!PyDict_GET_SIZE(to->positions) && call_later(it->all, to->on_positions) < 0)
        return -1;
    if (!PyDict_GET_SIZE(to->positions) || to->read_node_epoch < 0)
        to->read_node_epoch = number_of(PyObject_CallNoArgs(to->node_epoch));
    PyObject *const fields[] = {
        Py_NewRef(it->key),
        PyLong_FromLongLong(it->role_epoch),
        PyLong_FromLongLong(to->read_node_epoch),
        PyLong_FromLongLong(it->own_end),
        PyLong_FromLongLong(it->role_epoch),
        PyLong_FromLongLong(it->log_start),
        Py_NewRef(Py_False),
        Py_NewRef(Py_False),
    };
    PyObject *position = named_tuple(to->position_type, Py_ARRAY_LENGTH(fields), fields);
    const int failed = position == NULL || PyDict_SetItem(to->positions, it->key, position) < 0;
    Py_XDECREF(position);
    follow_high_watermark(it);
    return failed ? -1 : note_watchers(it);
}

/* 1: the chunk is taken; 0: the machine has to look at it. */
static int take(receiver *self, PyObject *chunk)
{
    if (!PyTuple_Check(chunk) || PyTuple_GET_SIZE(chunk) != CHUNK_FIELDS)
        return 0;
    tail *it = (tail *)PyDict_GetItemWithError(self->by_key, PyTuple_GET_ITEM(chunk, KEY));
    PyObject *records = PyTuple_GET_ITEM(chunk, RECORDS);
    int is_plain = it != NULL && !it->is_writing && it->open == NULL && PyBytes_CheckExact(records)
                   && PyBytes_GET_SIZE(records) <= RUN_BYTES_MAX;
    int64_t said[DIVERGING];
    for (int i = EPOCH; is_plain && i < CHUNK_FIELDS && !PyErr_Occurred(); i++) {
        if (i >= DIVERGING)
            is_plain = !PyObject_IsTrue(PyTuple_GET_ITEM(chunk, i));
        else if (i != RECORDS)
            said[i] = PyLong_AsLongLong(PyTuple_GET_ITEM(chunk, i));
    }
    if (PyErr_Occurred())
        return -1;
    if (!is_plain || said[EPOCH] != it->role_epoch || said[LOG_START] > it->log_start
        || said[FORGOTTEN_END] > it->own_end)
        return 0;
    it->leader_high_watermark = said[HIGH_WATERMARK];
    it->owner->told_replicated_end = said[REPLICATED_END];
    follow_high_watermark(it);
    if (!PyBytes_GET_SIZE(records))
        return 1;
    it->is_writing = 1;
    it->chunk = Py_NewRef(chunk);
    count_open(it, PyBytes_GET_SIZE(records), 1);
    return note_open(it) < 0 ? -1 : 1;
}

static PyObject *receiver_take_chunks(receiver *self, PyObject *args)
{
    PyObject *chunks;
    Py_ssize_t at;
    if (!PyArg_ParseTuple(args, "O!n", &PyList_Type, &chunks, &at))
        return NULL;
    self->read_node_epoch = -1;
    while (at >= 0 && at < PyList_GET_SIZE(chunks) && take(self, PyList_GET_ITEM(chunks, at)) > 0)
        at++;
    return PyErr_Occurred() ? NULL : PyLong_FromSsize_t(at);
}

static PyObject *receiver_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"tails", "position_type", "positions", "node_epoch", "on_positions",
                           NULL};
    PyObject *all, *given[4];
    if (!PyArg_ParseTupleAndKeywords(args, named, "O!O!O!OO", keys, &tails_type, &all, &PyType_Type,
                                     &given[0], &PyDict_Type, &given[1], &given[2], &given[3])
        || require(PyType_IsSubtype((PyTypeObject *)given[0], &PyTuple_Type), "it is a tuple") < 0)
        return NULL;
    receiver *self = (receiver *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->all = (tails *)Py_NewRef(all);
    self->position_type = Py_NewRef(given[0]);
    self->positions = Py_NewRef(given[1]);
    self->node_epoch = Py_NewRef(given[2]);
    self->on_positions = Py_NewRef(given[3]);
    if ((self->by_key = PyDict_New()) == NULL)
        Py_CLEAR(self);
    return (PyObject *)self;
}

static int receiver_traverse(receiver *self, visitproc visit, void *arg)
{
    RECEIVER_OBJECTS(VISIT_MEMBER)
    return 0;
}

static void receiver_free(receiver *self)
{
    PyObject_GC_UnTrack(self);
    RECEIVER_OBJECTS(DROP_MEMBER)
    Py_TYPE(self)->tp_free(self);
}

static PyMethodDef receiver_methods[] = {
    {"take_chunks", (PyCFunction)receiver_take_chunks, METH_VARARGS, NULL},
    {0},
};

PyTypeObject receiver_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.Receiver",
    .tp_basicsize = sizeof(receiver),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .tp_new = receiver_new,
    .tp_dealloc = (destructor)receiver_free,
    .tp_traverse = (traverseproc)receiver_traverse,
    .tp_methods = receiver_methods,
};
