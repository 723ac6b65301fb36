/* The compiled commit: all tails append and share one frame, and are published after its sync.
 *
 *   begin -> Tail.append for Python's operations -> append_ready -> take_entries -> publish */

#include "tails.h"

#include <structmember.h>

static Py_ssize_t unsynced_count(const tails *self)
{
    return (Py_ssize_t)(self->unsynced.size / sizeof(unsynced));
}

static PyObject *tails_begin(tails *self, PyObject *args)
{
    if (!PyArg_ParseTuple(args, "LLLL", &self->room, &self->journal_file, &self->now_ms,
                          &self->monotonic_ms)
        || require(!self->entries.size && !self->unsynced.size, "one commit runs at a time") < 0)
        return NULL;
    self->is_committing = 1;
    Py_RETURN_NONE;
}

/* 1: the open run is appended; 0: Python has to. */
static int append_run(tail *it)
{
    run *open = it->open;
    if (it->role != LEADER || open->leader_epoch != it->role_epoch)
        return 0;
    if (need_terms(it) < 0 || it->terms.checks_records)
        return PyErr_Occurred() ? -1 : 0;
    const int result = append_gathered(it, open, 1, (PyObject *)open);
    if (result <= 0)
        return result;
    const int64_t size = (int64_t)open->data.size;
    count_open(it, -size, -claims_count(open));
    Py_CLEAR(it->open);
    it->owner->appended_bytes += size;
    if (require(it->shipped_end == it->appended_from, "a leader ships all that its log gets") < 0)
        return -1;
    return note_shippable(it) < 0 ? -1 : 1;
}

static int64_t open_bytes(const tail *it)
{
    return it->open != NULL ? (int64_t)it->open->data.size : it->chunk_records.size;
}

static PyObject *tails_append_ready(tails *self, PyObject *Py_UNUSED(none))
{
    PyObject *ready = take_all(self->ready);
    for (Py_ssize_t i = 0; ready != NULL && i < PyList_GET_SIZE(ready); i++) {
        tail *it = listed_tail(ready, i, FOR_APPEND);
        it->is_listed = 0;
        if (PyErr_Occurred() || it->queued || (it->open == NULL && it->chunk == NULL))
            continue;
        int result = 0;
        if (self->is_committing)
            result = it->open != NULL ? append_run(it) : append_chunk(it);
        /* What finds the frame full waits for the next one. */
        if (result == 0 && self->entries.size && ENTRY_BYTES + open_bytes(it) > self->room)
            it->is_listed = PyList_Append(self->ready, (PyObject *)it) == 0;
        else if (result == 0)
            evict(it);
    }
    Py_XDECREF(ready);
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

static PyObject *tails_take_entries(tails *self, PyObject *Py_UNUSED(none))
{
    PyObject *entries = PyBytes_FromStringAndSize((char *)self->entries.at, self->entries.size);
    release(&self->entries);
    self->is_committing = 0;
    if (entries != NULL && call_back(self) < 0)
        Py_CLEAR(entries);
    return entries;
}

/* As `GrowingLog.complete_staged`. */
static int note_durable(tail *it, int64_t end_offset, PyObject *ledger_due)
{
    log_counters *log = it->log != NULL ? (log_counters *)Py_NewRef(it->log)
                                        : counters_in(it->owner, names.log, &log_counters_type);
    if (log == NULL)
        return -1;
    log->durable_end = end_offset;
    count_change(it, log);
    Py_DECREF(log);
    PyObject *end = PyLong_FromLongLong(end_offset);
    const int result = end == NULL ? -1 : PyDict_SetItem(ledger_due, it->key, end);
    Py_XDECREF(end);
    return result;
}

/* 1: the tail has told all who wait; 0: that is for Python. */
static int publish(const unsynced *it, settling *given)
{
    tail *of = it->tail;
    run *gathered = it->source && Py_IS_TYPE(it->source, &run_type) ? (run *)it->source : NULL;
    if (of->role == FOLLOWER && it->source == of->reply && of->is_writing) {
        of->own_end = it->next_offset;
        return report_position(of) < 0 ? -1 : 1;
    }
    if (of->role != LEADER || it->next_offset > of->shipped_end
        || (it->source != NULL && (gathered == NULL || gathered->leader_epoch != of->role_epoch)))
        return it->source == NULL;
    of->own_end = Py_MAX(of->own_end, it->next_offset);
    if (advance(of, given) < 0 || (gathered != NULL && settle_durable(of, gathered, given) < 0))
        return -1;
    return 1;
}

static void drop_unsynced(buffer all)
{
    for (size_t at = 0; at < all.size; at += sizeof(unsynced)) {
        Py_DECREF(((unsynced *)(all.at + at))->tail);
        Py_XDECREF(((unsynced *)(all.at + at))->source);
    }
    release(&all);
}

static void prefetch_unsynced(const unsynced *first, Py_ssize_t count)
{
    tail *some[PREFETCHED];
    for (Py_ssize_t i = 0; i < count; i++) {
        some[i] = first[i].tail;
        __builtin_prefetch(first[i].source);
    }
    prefetch_tails(some, count, FOR_ANSWERS);
}

static PyObject *tails_publish(tails *self, PyObject *args)
{
    PyObject *ledger_due;
    if (!PyArg_ParseTuple(args, "O!L", &PyDict_Type, &ledger_due, &self->calendar_offset_ms)
        || require(!self->is_committing, "a frame is synced after its last append") < 0)
        return NULL;
    const Py_ssize_t count = unsynced_count(self);
    const buffer all = self->unsynced;
    self->unsynced = (buffer){0};
    PyObject *left = PyList_New(0);
    settling given = {0};
    for (Py_ssize_t i = 0; i < count && !PyErr_Occurred(); i++) {
        const unsynced *each = (unsynced *)all.at + i;
        if (i % PREFETCHED == 0)
            prefetch_unsynced(each, Py_MIN(count - i, PREFETCHED));
        if (note_durable(each->tail, each->next_offset, ledger_due) == 0 && !publish(each, &given))
            collect(left, Py_BuildValue("OOL", each->tail->owner, each->source,
                                        (long long)each->next_offset));
    }
    drop_unsynced(all);
    if (end_settling(&given) < 0 || call_back(self) < 0)
        Py_CLEAR(left);
    return left;
}

static PyObject *tails_unsynced_sources(tails *self, PyObject *Py_UNUSED(none))
{
    PyObject *sources = PyList_New(0);
    for (Py_ssize_t i = 0; sources != NULL && i < unsynced_count(self); i++) {
        PyObject *source = ((unsynced *)self->unsynced.at)[i].source;
        if (source != NULL && PyList_Append(sources, source) < 0)
            Py_CLEAR(sources);
    }
    return sources;
}

static PyObject *tails_release(tails *self, PyObject *Py_UNUSED(none))
{
    if (!PyList_GET_SIZE(self->delayed))
        Py_RETURN_NONE;
    if (PyList_SetSlice(self->ready, PY_SSIZE_T_MAX, PY_SSIZE_T_MAX, self->delayed) < 0
        || PyList_SetSlice(self->delayed, 0, PY_SSIZE_T_MAX, NULL) < 0)
        return NULL;
    return PyObject_CallNoArgs(self->on_ready);
}

static PyObject *tails_evict_all(tails *self, PyObject *Py_UNUSED(none))
{
    PyObject *const lists[] = {self->ready, self->delayed};
    for (size_t list = 0; list < Py_ARRAY_LENGTH(lists) && !PyErr_Occurred(); list++) {
        PyObject *all = take_all(lists[list]);
        for (Py_ssize_t i = 0; all != NULL && i < PyList_GET_SIZE(all); i++) {
            tail *it = (tail *)PyList_GET_ITEM(all, i);
            it->is_listed = 0;
            if (!PyErr_Occurred())
                evict(it);
        }
        Py_XDECREF(all);
    }
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

static PyObject *tails_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"on_ready", "on_evict", "track", "memory_bytes_max", NULL};
    PyObject *on_ready, *on_evict, *track;
    long long memory_bytes_max;
    if (!PyArg_ParseTupleAndKeywords(args, named, "OOOL", keys, &on_ready, &on_evict, &track,
                                     &memory_bytes_max))
        return NULL;
    tails *self = (tails *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->on_ready = Py_NewRef(on_ready);
    self->on_delayed = Py_NewRef(Py_None);
    self->on_evict = Py_NewRef(on_evict);
    self->track = Py_NewRef(track);
    self->memory_bytes_max = memory_bytes_max;
    if (!(self->ready = PyList_New(0)) || !(self->delayed = PyList_New(0))
        || !(self->kept = PyList_New(0)) || !(self->resting = PyList_New(0))
        || !(self->calls = PyList_New(0)))
        Py_CLEAR(self);
    return (PyObject *)self;
}

static int tails_traverse(tails *self, visitproc visit, void *arg)
{
    TAILS_OBJECTS(VISIT_MEMBER)
    for (Py_ssize_t i = 0; i < unsynced_count(self); i++) {
        Py_VISIT(((unsynced *)self->unsynced.at)[i].tail);
        Py_VISIT(((unsynced *)self->unsynced.at)[i].source);
    }
    return 0;
}

/* The only cycle without an object of Python is that of a commit which never ended. */
static int tails_clear(tails *self)
{
    const buffer all = self->unsynced;
    self->unsynced = (buffer){0};
    drop_unsynced(all);
    return 0;
}

static void tails_free(tails *self)
{
    PyObject_GC_UnTrack(self);
    tails_clear(self);
    release(&self->entries);
    TAILS_OBJECTS(DROP_MEMBER)
    Py_TYPE(self)->tp_free(self);
}

static PyObject *tails_ready_count(tails *self, void *Py_UNUSED(closure))
{
    return PyLong_FromSsize_t(PyList_GET_SIZE(self->ready));
}

#define METHOD(name, flags) {#name, (PyCFunction)tails_##name, flags, NULL}

static PyMethodDef tails_methods[] = {
    METHOD(begin, METH_VARARGS),
    METHOD(append_ready, METH_NOARGS),
    METHOD(take_entries, METH_NOARGS),
    METHOD(publish, METH_VARARGS),
    METHOD(unsynced_sources, METH_NOARGS),
    METHOD(release, METH_NOARGS),
    METHOD(evict_all, METH_NOARGS),
    METHOD(trim, METH_O),
    METHOD(owing, METH_O),
    METHOD(lagging, METH_O),
    {0},
};

#define NUMBER(name, flags) {#name, T_LONGLONG, offsetof(tails, name), flags, NULL}

static PyMemberDef tails_members[] = {
    NUMBER(new_producers, 0), NUMBER(memory_bytes_max, 0),
    NUMBER(open_bytes, READONLY), NUMBER(open_batches, READONLY),
    NUMBER(memory_bytes, READONLY), NUMBER(owed_bytes, READONLY),
    NUMBER(appended_batches, READONLY), NUMBER(delayed_runs, READONLY),
    NUMBER(shipped_chunks, READONLY), NUMBER(reads, READONLY),
    {"on_delayed", T_OBJECT_EX, offsetof(tails, on_delayed), 0, NULL},
    {0},
};

static PyGetSetDef tails_properties[] = {
    {"ready", (getter)tails_ready_count, NULL, NULL, NULL},
    {0},
};

PyTypeObject tails_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.Tails",
    .tp_basicsize = sizeof(tails),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .tp_new = tails_new,
    .tp_dealloc = (destructor)tails_free,
    .tp_traverse = (traverseproc)tails_traverse,
    .tp_clear = (inquiry)tails_clear,
    .tp_methods = tails_methods,
    .tp_members = tails_members,
    .tp_getset = tails_properties,
};
