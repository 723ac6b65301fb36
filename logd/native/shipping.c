/* A leader's tails send their batches to the followers in sync, and take their positions.
 *
 * `Feed` and `ReplicaSession` are the definition, and the frames are theirs. Each partition has one
 * chunk under way to each follower, so a slow follower delays only the partitions that it holds. */

#include "tails.h"

/* A chunk has one append time for batches that are less than this apart. */
enum { CHUNK_MS_MAX = 1000 };
/* The fields of a `ReplicaPosition`. */
enum { KEY, EPOCH, NODE_EPOCH, END_OFFSET, LAST_EPOCH, START_OFFSET, AGAIN, STOP, POSITION_FIELDS };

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
    if (added == NULL || PyDict_SetItem(by->by_key, it->key, (PyObject *)it) < 0)
        return -1;
    *added = (follower){(shipper *)Py_NewRef(by), end_offset, sent_end, node_epoch, start_offset,
                        caught_up_ms, caught_up_ms, .told_high_watermark = -1};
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
        if (!PyErr_Occurred() && PyDict_DelItem(each->shipper->by_key, self->key) == 0)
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
    return Py_BuildValue("LNN", (long long)self->own_end, rows, take_all(self->waiting));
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

static PyObject *chunk_of(const shipper *by, tail *it, follower *to, span records, int64_t time_ms)
{
    to->told_high_watermark = it->owner->high_watermark;
    PyObject *const fields[] = {
        Py_NewRef(it->key),
        PyLong_FromLongLong(it->role_epoch),
        PyBytes_FromStringAndSize(records.size ? (const char *)records.at : "", records.size),
        PyLong_FromLongLong(time_ms),
        PyLong_FromLongLong(it->owner->high_watermark),
        PyLong_FromLongLong(it->log_start),
        /* Every replica of such a partition is in sync. */
        PyLong_FromLongLong(it->compacts ? it->owner->high_watermark : 0),
        PyLong_FromLongLong(it->forgotten_end),
        Py_NewRef(Py_None),
        Py_NewRef(Py_False),
        Py_NewRef(Py_None),
        PyTuple_New(0),
        Py_NewRef(Py_None),
    };
    return named_tuple(by->chunk_type, Py_ARRAY_LENGTH(fields), fields);
}

/* Returns the bytes of the chunk that it has added to `chunks`. 0: Python has to send them. */
static int64_t ship(shipper *by, tail *it, follower *to, int64_t now_ms, PyObject *chunks)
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
    return collect(chunks, chunk_of(by, it, to, records, last->append_ms)) < 0 ? -1 : records.size;
}

static PyObject *shipper_take_chunks(shipper *self, PyObject *args)
{
    long long room, now_ms;
    if (!PyArg_ParseTuple(args, "LL", &room, &now_ms))
        return NULL;
    PyObject *chunks = PyList_New(0), *left = PyList_New(0);
    Py_ssize_t count = 0;
    for (; !PyErr_Occurred() && room > 0 && count < PyList_GET_SIZE(self->due); count++) {
        tail *it = (tail *)PyList_GET_ITEM(self->due, count);
        follower *to = follower_of(it, self);
        if (to == NULL || !to->is_due)
            continue;
        to->is_due = 0;
        const int64_t size = ship(self, it, to, now_ms, chunks);
        if (size == 0)
            PyList_Append(left, (PyObject *)it->owner);
        room -= size;
    }
    if (!PyErr_Occurred() && PyList_SetSlice(self->due, 0, count, NULL) == 0)
        return Py_BuildValue("NLN", chunks, room, left);
    Py_XDECREF(chunks);
    Py_XDECREF(left);
    return NULL;
}

static PyObject *shipper_take_news(shipper *self, PyObject *Py_UNUSED(none))
{
    PyObject *all = take_all(self->news), *chunks = all == NULL ? NULL : PyList_New(0);
    for (Py_ssize_t i = 0; chunks != NULL && i < PyList_GET_SIZE(all); i++) {
        tail *it = (tail *)PyList_GET_ITEM(all, i);
        follower *to = follower_of(it, self);
        if (to == NULL)
            continue;
        to->has_news = 0;
        /* A follower that writes listens to nothing, and records bring the news themselves. */
        if (to->end_offset == it->shipped_end && to->told_high_watermark < it->owner->high_watermark
            && collect(chunks, chunk_of(self, it, to, (span){0}, -1)) < 0)
            Py_CLEAR(chunks);
    }
    Py_XDECREF(all);
    return chunks;
}

/* ---- positions ------------------------------------------------------------------------------- */

/* 1: the position says only that a follower has stored its chunk; 0: Python has to look at it. */
static int take_position(shipper *self, PyObject *position, settling *given)
{
    if (!PyTuple_Check(position) || PyTuple_GET_SIZE(position) != POSITION_FIELDS)
        return 0;
    tail *it = (tail *)PyDict_GetItemWithError(self->by_key, PyTuple_GET_ITEM(position, KEY));
    follower *from = it == NULL ? NULL : follower_of(it, self);
    int64_t said[POSITION_FIELDS];
    for (int i = EPOCH; from != NULL && i < POSITION_FIELDS && !PyErr_Occurred(); i++)
        said[i] = PyLong_AsLongLong(PyTuple_GET_ITEM(position, i));
    if (PyErr_Occurred() || from == NULL)
        return PyErr_Occurred() ? -1 : 0;
    if (said[EPOCH] != it->role_epoch || said[LAST_EPOCH] != it->role_epoch || said[AGAIN]
        || said[STOP] || said[NODE_EPOCH] != from->node_epoch
        || said[START_OFFSET] != from->start_offset || said[END_OFFSET] != from->sent_end
        || from->sent_end == from->end_offset)
        return 0;
    from->end_offset = from->sent_end;
    from->caught_up_ms = from->sent_ms;
    return advance(it, given) < 0 || note_due(it, from) < 0 ? -1 : 1;
}

static PyObject *shipper_take_positions(shipper *self, PyObject *args)
{
    PyObject *positions;
    Py_ssize_t at;
    if (!PyArg_ParseTuple(args, "O!n", &PyList_Type, &positions, &at))
        return NULL;
    settling given = {0};
    while (at >= 0 && at < PyList_GET_SIZE(positions)
           && take_position(self, PyList_GET_ITEM(positions, at), &given) > 0)
        at++;
    return end_settling(&given) < 0 || call_back(self->all) < 0 ? NULL : PyLong_FromSsize_t(at);
}

/* ---- the shipper as Python sees it ----------------------------------------------------------- */

static PyObject *shipper_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"tails", "chunk_type", "on_due", "on_news", NULL};
    PyObject *all, *given[3];
    if (!PyArg_ParseTupleAndKeywords(args, named, "O!O!OO", keys, &tails_type, &all, &PyType_Type,
                                     &given[0], &given[1], &given[2])
        || require(PyType_IsSubtype((PyTypeObject *)given[0], &PyTuple_Type), "it is a tuple") < 0)
        return NULL;
    shipper *self = (shipper *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->all = (tails *)Py_NewRef(all);
    self->chunk_type = Py_NewRef(given[0]);
    self->on_due = Py_NewRef(given[1]);
    self->on_news = Py_NewRef(given[2]);
    if (!(self->by_key = PyDict_New()) || !(self->due = PyList_New(0))
        || !(self->news = PyList_New(0)))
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
    {"take_chunks", (PyCFunction)shipper_take_chunks, METH_VARARGS, NULL},
    {"take_news", (PyCFunction)shipper_take_news, METH_NOARGS, NULL},
    {"take_positions", (PyCFunction)shipper_take_positions, METH_VARARGS, NULL},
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
