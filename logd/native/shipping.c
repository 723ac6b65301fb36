/* A leader's tails send their batches to the followers in sync, and take their positions.
 *
 * `Feed` and `ReplicaSession` are the definition, and the frames are theirs. Each partition has one
 * chunk under way to each follower, so a slow follower delays only the partitions that it holds. */

#include "protobuf.h"
#include "tails.h"

/* A chunk has one append time for batches that are less than this apart. */
enum { CHUNK_MS_MAX = 1000 };

static follower *follower_of(const tail *it, const shipper *by)
{
    EACH_FOLLOWER(each, it)
        if (each->shipper == by)
            return each;
    return NULL;
}

/* ---- a tail's role --------------------------------------------------------------------------- */

static int add_follower(tail *it, PyObject *row)
{
    shipper *by;
    long long end_offset, sent_end, node_epoch, start_offset, caught_up_ms;
    if (!PyArg_ParseTuple(row, "O!LLLLL", &shipper_type, &by, &end_offset, &sent_end, &node_epoch,
                          &start_offset, &caught_up_ms))
        return -1;
    follower *added = (follower *)reserve(&it->followers, sizeof *added);
    if (added == NULL)
        return -1;
    *added = (follower){(shipper *)Py_NewRef(by), end_offset, sent_end, node_epoch, start_offset,
                        caught_up_ms, caught_up_ms, .told_high_watermark = -1,
                        .awaits_python = sent_end != end_offset};
    it->followers.size += sizeof *added;
    return note_due(it, added);
}

PyObject *tail_lead(tail *self, PyObject *args)
{
    long long epoch, own_end, written_end, log_start, forgotten_end;
    int compacts;
    PyObject *followers;
    if (!PyArg_ParseTuple(args, "LLLLLpO!", &epoch, &own_end, &written_end, &log_start,
                          &forgotten_end, &compacts, &PyList_Type, &followers)
        || require(self->role == NO_ROLE, "a tail has one role at a time") < 0)
        return NULL;
    if (PyList_GET_SIZE(followers) && !self->is_resting_listed) {
        if (PyList_Append(self->all->resting, (PyObject *)self) < 0)
            return NULL;
        self->is_resting_listed = 1;
    }
    self->role = LEADER;
    self->role_epoch = epoch;
    self->own_end = own_end;
    self->shipped_end = written_end;
    self->log_start = log_start;
    self->forgotten_end = forgotten_end;
    self->compacts = (char)compacts;
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(followers); i++)
        if (add_follower(self, PyList_GET_ITEM(followers, i)) < 0)
            return NULL;
    return call_back(self->all) < 0 ? NULL : Py_NewRef(Py_None);
}

PyObject *tail_stop_leading(tail *self, PyObject *Py_UNUSED(none))
{
    if (require(self->role == LEADER, "the tail leads") < 0)
        return NULL;
    PyObject *rows = PyList_New(0);
    EACH_FOLLOWER(each, self) {
        const int is_level = each->end_offset >= self->shipped_end;
        if (!PyErr_Occurred())
            collect(rows, Py_BuildValue("LLL", (long long)each->end_offset,
                                        (long long)each->sent_end,
                                        (long long)(is_level ? -1 : each->caught_up_ms)));
        Py_DECREF(each->shipper);
    }
    release(&self->followers);
    self->role = NO_ROLE;
    if (PyErr_Occurred()) {
        Py_XDECREF(rows);
        return NULL;
    }
    return Py_BuildValue("LN", (long long)self->own_end, rows);
}

PyObject *tails_lagging(tails *self, PyObject *since_ms)
{
    const int64_t oldest_ms = PyLong_AsLongLong(since_ms);
    PyObject *all = PyErr_Occurred() ? NULL : take_all(self->resting);
    PyObject *owners = all == NULL ? NULL : PyList_New(0);
    for (Py_ssize_t i = 0; owners != NULL && i < PyList_GET_SIZE(all); i++) {
        tail *it = (tail *)PyList_GET_ITEM(all, i);
        int lags = 0;
        EACH_FOLLOWER(each, it)
            lags |= each->end_offset < it->shipped_end && each->caught_up_ms <= oldest_ms;
        it->is_resting_listed = it->followers.size > 0;
        if ((it->is_resting_listed && PyList_Append(self->resting, (PyObject *)it) < 0)
            || (lags && PyList_Append(owners, (PyObject *)it->owner) < 0))
            Py_CLEAR(owners);
    }
    Py_XDECREF(all);
    return owners;
}

/* ---- chunks ---------------------------------------------------------------------------------- */

static int put_chunk(replica_frames *into, tail *it, follower *to, span records, int64_t time_ms)
{
    const uint64_t high_watermark = (uint64_t)(to->told_high_watermark = it->owner->high_watermark);
    uint8_t fields[ENTRY_FIELDS * (1 + VARINT_BYTES_MAX)];
    uint8_t *end = put_field(fields, ENTRY_EPOCH, (uint64_t)it->role_epoch);
    end = put_field(end, CHUNK_TIME, zigzag(time_ms));
    end = put_field(end, CHUNK_HIGH_WATERMARK, high_watermark);
    end = put_field(end, CHUNK_START, (uint64_t)it->log_start);
    /* Every replica of such a partition is in sync. */
    end = put_field(end, CHUNK_REPLICATED_END, it->compacts ? high_watermark : 0);
    end = put_field(end, CHUNK_FORGOTTEN_END, (uint64_t)it->forgotten_end);
    *end = CHUNK_RECORDS << 3 | BYTES;
    end = put_varint(end + 1, (uint64_t)records.size);
    return put_entry(into, CHUNKS, it, (span){fields, end - fields}, records);
}

/* Returns the bytes of the records that it has put into a chunk. 0: Python has to send them. */
static int64_t ship(replica_frames *into, tail *it, follower *to, int64_t now_ms)
{
    int64_t next_offset;
    const mark *first, *last;
    const int64_t offset = to->end_offset;
    const span records =
        read_memory(it, offset, it->shipped_end, RUN_BYTES_MAX, &next_offset, &first, &last);
    if (!records.size || first->offset != offset || next_offset != it->shipped_end
        || last->append_ms - first->append_ms >= CHUNK_MS_MAX)
        return 0;
    to->sent_end = next_offset;
    to->sent_ms = now_ms;
    it->all->shipped_chunks++;
    return put_chunk(into, it, to, records, last->append_ms) < 0 ? -1 : records.size;
}

static int put_news(shipper *self, replica_frames *into)
{
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(self->news); i++) {
        tail *it = listed_tail(self->news, i, FOR_FRAMES);
        follower *to = follower_of(it, self);
        if (to == NULL)
            continue;
        to->has_news = 0;
        /* A follower that writes listens to nothing, and records bring the news themselves. */
        if (to->end_offset == it->shipped_end && to->told_high_watermark < it->owner->high_watermark
            && put_chunk(into, it, to, (span){0}, -1) < 0)
            return -1;
    }
    return PyList_SetSlice(self->news, 0, PY_SSIZE_T_MAX, NULL);
}

static PyObject *shipper_take_frames(shipper *self, PyObject *args)
{
    long long room, now_ms;
    int with_news;
    if (!PyArg_ParseTuple(args, "LLp", &room, &now_ms, &with_news))
        return NULL;
    replica_frames frames = {.ended = PyList_New(0)};
    PyObject *left = PyList_New(0);
    Py_ssize_t count = 0;
    int failed = frames.ended == NULL || left == NULL;
    for (; !failed && room > 0 && count < PyList_GET_SIZE(self->due); count++) {
        tail *it = listed_tail(self->due, count, FOR_FRAMES);
        follower *to = follower_of(it, self);
        if (to == NULL || !to->is_due)
            continue;
        to->is_due = 0;
        const int64_t size = ship(&frames, it, to, now_ms);
        failed = size < 0 || (size == 0 && PyList_Append(left, (PyObject *)it->owner) < 0);
        room -= size;
    }
    if (!failed && PyList_SetSlice(self->due, 0, count, NULL) == 0 && with_news)
        put_news(self, &frames);
    return Py_BuildValue("NLN", end_frames(&frames), room, left);
}

/* ---- positions ------------------------------------------------------------------------------- */

typedef struct {
    shipper *by;
    settling given;
    /* The keys for `on_answered`. */
    PyObject *answered;
} taking;

/* It takes a position that says only that a follower has stored its chunk. */
static int take_position(void *taker, tail *it, const replica_entry *said)
{
    const unsigned ordinary = FIELD(ENTRY_EPOCH) | FIELD(POSITION_NODE_EPOCH) | FIELD(POSITION_END)
                              | FIELD(POSITION_LAST_EPOCH) | FIELD(POSITION_START);
    taking *self = taker;
    follower *from = follower_of(it, self->by);
    const int64_t *numbers = said->numbers;
    const int64_t start = said->has_numbers & FIELD(POSITION_START) ? numbers[POSITION_START] : -1;
    if (from == NULL || said->has_bytes || said->has_numbers & ~ordinary
        || numbers[ENTRY_EPOCH] != it->role_epoch
        || (uint64_t)numbers[POSITION_LAST_EPOCH] != zigzag(it->role_epoch)
        || numbers[POSITION_NODE_EPOCH] != from->node_epoch || start != from->start_offset
        || numbers[POSITION_END] != from->sent_end || from->sent_end == from->end_offset)
        return 0;
    if (from->awaits_python && PyList_Append(self->answered, it->key) < 0)
        return -1;
    from->awaits_python = 0;
    from->end_offset = from->sent_end;
    from->caught_up_ms = from->sent_ms;
    return advance(it, &self->given) < 0 || note_due(it, from) < 0 ? -1 : 1;
}

static PyObject *shipper_sift(shipper *self, PyObject *frame)
{
    taking it = {.by = self, .answered = PyList_New(0)};
    if (it.answered == NULL)
        return NULL;
    PyObject *rest = sift_frame(self->all, frame, POSITIONS, take_position, &it);
    int result = end_settling(&it.given);
    for (Py_ssize_t i = 0; result == 0 && i < PyList_GET_SIZE(it.answered); i++)
        result = called(PyObject_CallOneArg(self->on_answered, PyList_GET_ITEM(it.answered, i)));
    Py_DECREF(it.answered);
    if (call_back(self->all) < 0)
        Py_CLEAR(rest);
    return rest;
}

/* ---- the shipper as Python sees it ----------------------------------------------------------- */

static PyObject *shipper_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"tails", "on_due", "on_news", "on_answered", NULL};
    PyObject *all, *on_due, *on_news, *on_answered;
    if (!PyArg_ParseTupleAndKeywords(args, named, "O!OOO", keys, &tails_type, &all, &on_due,
                                     &on_news, &on_answered))
        return NULL;
    shipper *self = (shipper *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->all = (tails *)Py_NewRef(all);
    self->on_due = Py_NewRef(on_due);
    self->on_news = Py_NewRef(on_news);
    self->on_answered = Py_NewRef(on_answered);
    if (!(self->due = PyList_New(0)) || !(self->news = PyList_New(0)))
        Py_CLEAR(self);
    return (PyObject *)self;
}

static int shipper_traverse(shipper *self, visitproc visit, void *arg)
{
    SHIPPER_OBJECTS(VISIT_MEMBER)
    return 0;
}

static void shipper_free(shipper *self)
{
    PyObject_GC_UnTrack(self);
    SHIPPER_OBJECTS(DROP_MEMBER)
    Py_TYPE(self)->tp_free(self);
}

static PyMethodDef shipper_methods[] = {
    {"take_frames", (PyCFunction)shipper_take_frames, METH_VARARGS, NULL},
    {"sift", (PyCFunction)shipper_sift, METH_O, NULL},
    {0},
};

static PyObject *shipper_is_due(shipper *self, void *Py_UNUSED(closure))
{
    return PyBool_FromLong(PyList_GET_SIZE(self->due) > 0);
}

static PyGetSetDef shipper_properties[] = {
    {"is_due", (getter)shipper_is_due, NULL, NULL, NULL},
    {0},
};

PyTypeObject shipper_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.Shipper",
    .tp_basicsize = sizeof(shipper),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .tp_new = shipper_new,
    .tp_dealloc = (destructor)shipper_free,
    .tp_traverse = (traverseproc)shipper_traverse,
    .tp_methods = shipper_methods,
    .tp_getset = shipper_properties,
};
