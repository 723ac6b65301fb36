/* A follower's tails take the chunks that only continue their logs, and report their new ends.
 *
 * `PartitionFollower` is the definition. Its state is ASKED, or WRITING while `is_writing`. */

#include "protobuf.h"
#include "tails.h"

PyObject *tail_follow(tail *self, PyObject *args)
{
    receiver *from;
    PyObject *reply;
    long long epoch, end_offset, log_start, leader_high_watermark;
    if (!PyArg_ParseTuple(args, "O!OLLLL", &receiver_type, &from, &reply, &epoch, &end_offset,
                          &log_start, &leader_high_watermark)
        || require(self->role == NO_ROLE, "a tail has one role at a time") < 0)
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

static void drop_chunk(tail *it)
{
    count_open(it, -it->chunk_records.size, -1);
    Py_CLEAR(it->chunk);
}

PyObject *tail_stop_following(tail *self, PyObject *Py_UNUSED(none))
{
    if (require(self->role == FOLLOWER, "the tail follows") < 0)
        return NULL;
    const span waiting = self->chunk == NULL ? (span){0} : self->chunk_records;
    PyObject *records = PyBytes_FromStringAndSize((const char *)waiting.at, waiting.size);
    PyObject *is_writing = self->is_writing ? Py_True : Py_False;
    PyObject *owes_position = self->owes_position ? Py_True : Py_False;
    if (self->chunk != NULL)
        drop_chunk(self);
    self->role = NO_ROLE;
    self->is_writing = self->owes_position = 0;
    Py_CLEAR(self->receiver);
    Py_CLEAR(self->reply);
    return Py_BuildValue("LLOONL", (long long)self->own_end, (long long)self->leader_high_watermark,
                         is_writing, owes_position, records, (long long)self->chunk_ms);
}

static void follow_high_watermark(tail *it)
{
    const int64_t known = Py_MIN(it->leader_high_watermark, it->own_end);
    it->owner->high_watermark = Py_MAX(it->owner->high_watermark, known);
}

int append_chunk(tail *it)
{
    const span batches = it->chunk_records;
    /* The batches are verified against the log's epoch, so they must name the leader's. */
    if (batches.size < FIXED_BYTES || signed_at(batches.at + EPOCH_AT, 4) != it->role_epoch)
        return 0;
    /* The append calls Python. */
    PyObject *chunk = Py_NewRef(it->chunk), *reply = Py_NewRef(it->reply);
    int result = append_copied(it, batches, it->chunk_ms, 1, reply);
    if (result >= 0 && require(it->chunk == chunk, "an append ends no role") < 0)
        result = -1;
    if (result > 0)
        drop_chunk(it);
    Py_DECREF(chunk);
    Py_DECREF(reply);
    return result;
}

int report_position(tail *it)
{
    it->is_writing = 0;
    it->owes_position = 1;
    follow_high_watermark(it);
    return enlist(it, it->receiver->due, it->receiver->on_due) < 0 ? -1 : note_watchers(it);
}

static int put_position(replica_frames *into, const tail *it, int64_t node_epoch)
{
    uint8_t fields[ENTRY_FIELDS * (1 + VARINT_BYTES_MAX)];
    uint8_t *end = put_field(fields, ENTRY_EPOCH, (uint64_t)it->role_epoch);
    end = put_field(end, POSITION_NODE_EPOCH, (uint64_t)node_epoch);
    end = put_field(end, POSITION_END, (uint64_t)it->own_end);
    end = put_field(end, POSITION_LAST_EPOCH, zigzag(it->role_epoch));
    /* An optional field is also written if it is 0. */
    *end = POSITION_START << 3 | NUMBER;
    end = put_varint(end + 1, (uint64_t)it->log_start);
    return put_entry(into, POSITIONS, it, (span){fields, end - fields}, (span){0});
}

static PyObject *receiver_take_frames(receiver *self, PyObject *node_epoch)
{
    const int64_t epoch = PyLong_AsLongLong(node_epoch);
    replica_frames frames = {.ended = PyErr_Occurred() ? NULL : PyList_New(0)};
    int result = frames.ended == NULL ? -1 : 0;
    for (Py_ssize_t i = 0; result == 0 && i < PyList_GET_SIZE(self->due); i++) {
        tail *it = (tail *)PyList_GET_ITEM(self->due, i);
        if (it->receiver != self || !it->owes_position)
            continue;
        it->owes_position = 0;
        result = put_position(&frames, it, epoch);
    }
    if (result == 0)
        PyList_SetSlice(self->due, 0, PY_SSIZE_T_MAX, NULL);
    return end_frames(&frames);
}

typedef struct {
    receiver *by;
    PyObject *frame;
} taking;

/* It takes a chunk that has nothing for the machine to decide. */
static int take_chunk(void *taker, tail *it, const replica_entry *said)
{
    const unsigned ordinary = FIELD(ENTRY_EPOCH) | FIELD(CHUNK_TIME) | FIELD(CHUNK_HIGH_WATERMARK)
                              | FIELD(CHUNK_START) | FIELD(CHUNK_REPLICATED_END)
                              | FIELD(CHUNK_FORGOTTEN_END);
    const taking *self = taker;
    const int64_t *numbers = said->numbers, time = numbers[CHUNK_TIME];
    /* In zigzag form, -1 is 1, and any other odd number is below that. */
    if (it->receiver != self->by || it->is_writing || it->open != NULL
        || said->has_numbers & ~ordinary || said->has_bytes & ~FIELD(CHUNK_RECORDS)
        || said->bytes.size > RUN_BYTES_MAX || (time & 1 && time != 1)
        || numbers[ENTRY_EPOCH] != it->role_epoch || numbers[CHUNK_START] > it->log_start
        || numbers[CHUNK_FORGOTTEN_END] > it->own_end)
        return 0;
    it->leader_high_watermark = numbers[CHUNK_HIGH_WATERMARK];
    it->owner->told_replicated_end = numbers[CHUNK_REPLICATED_END];
    follow_high_watermark(it);
    if (!said->bytes.size)
        return 1;
    it->is_writing = 1;
    it->chunk = Py_NewRef(self->frame);
    it->chunk_records = said->bytes;
    it->chunk_ms = time == 1 ? -1 : time >> 1;
    count_open(it, said->bytes.size, 1);
    return note_open(it) < 0 ? -1 : 1;
}

static PyObject *receiver_sift(receiver *self, PyObject *frame)
{
    return sift_frame(self->all, frame, CHUNKS, take_chunk, &(taking){self, frame});
}

static PyObject *receiver_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"tails", "on_due", NULL};
    PyObject *all, *on_due;
    if (!PyArg_ParseTupleAndKeywords(args, named, "O!O", keys, &tails_type, &all, &on_due))
        return NULL;
    receiver *self = (receiver *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->all = (tails *)Py_NewRef(all);
    self->on_due = Py_NewRef(on_due);
    if ((self->due = PyList_New(0)) == NULL)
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
    {"sift", (PyCFunction)receiver_sift, METH_O, NULL},
    {"take_frames", (PyCFunction)receiver_take_frames, METH_O, NULL},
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
