/* One log's tail, as Python sees it. */

#include "tails.h"

#include <structmember.h>

static int read_key(tail *self)
{
    const char *topic_id;
    Py_ssize_t size;
    unsigned partition;
    if ((self->key = PyObject_GetAttr((PyObject *)self->owner, names.key)) == NULL
        || !PyArg_ParseTuple(self->key, "y#I", &topic_id, &size, &partition)
        || require(size == KEY_BYTES - 4, "a topic's id has 16 bytes") < 0)
        return -1;
    memcpy(self->key_bytes, topic_id, (size_t)size);
    put_be(self->key_bytes + size, partition, 4);
    tail **chain = chain_of(self->all, self->key_bytes);
    self->next_in_chain = *chain;
    *chain = self;
    return 0;
}

static PyObject *tail_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"tails", "owner", NULL};
    PyObject *all, *owner;
    if (!PyArg_ParseTupleAndKeywords(args, named, "O!O!", keys, &tails_type, &all,
                                     &partition_counters_type, &owner))
        return NULL;
    tail *self = (tail *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->all = (tails *)Py_NewRef(all);
    self->owner = (partition_counters *)Py_NewRef(owner);
    if ((self->waiting = PyList_New(0)) == NULL || read_key(self) < 0)
        Py_CLEAR(self);
    return (PyObject *)self;
}

static PyObject *tail_block(tail *self, PyObject *evicts)
{
    if (evicts == Py_True && evict(self) < 0)
        return NULL;
    self->queued++;
    Py_RETURN_NONE;
}

static PyObject *tail_unblock(tail *self, PyObject *has_changed)
{
    if (require(self->queued > 0, "each operation unblocks its tail once") < 0)
        return NULL;
    self->queued--;
    if (has_changed == Py_True)
        disarm(self);
    return note_open(self) < 0 ? NULL : Py_NewRef(Py_None);
}

static PyObject *tail_take_run(tail *self, PyObject *Py_UNUSED(none))
{
    run *open = self->open;
    if (open == NULL)
        Py_RETURN_NONE;
    self->open = NULL;
    count_open(self, -(int64_t)open->data.size, -claims_count(open));
    return (PyObject *)open;
}

/* An append that a leader's tail does not ship wakes the machine, when the round announces it. */
static PyObject *end_append(tail *self, int result)
{
    if (result <= 0)
        return result < 0 ? NULL : Py_NewRef(Py_None);
    if (self->role == LEADER && self->is_journaled && self->shipped_end == self->appended_from
        && note_shippable(self) < 0)
        return NULL;
    return PyLong_FromLongLong(self->end.segment->last_append_ms);
}

static PyObject *tail_append(tail *self, PyObject *args)
{
    PyObject *given;
    long long leader_epoch;
    int is_journaled;
    if (!PyArg_ParseTuple(args, "OLp", &given, &leader_epoch, &is_journaled))
        return NULL;
    if (Py_IS_TYPE(given, &run_type))
        return end_append(self, append_gathered(self, (run *)given, is_journaled, NULL));
    if (!PyBytes_Check(given))
        return PyErr_Format(PyExc_TypeError, "append takes a run or bytes");
    const span batches = {(uint8_t *)PyBytes_AS_STRING(given), PyBytes_GET_SIZE(given)};
    return end_append(self, append_produced(self, batches, leader_epoch, is_journaled, NULL));
}

static PyObject *tail_append_copy(tail *self, PyObject *args)
{
    span batches;
    long long append_ms;
    int is_journaled;
    if (!PyArg_ParseTuple(args, "y#Lp", &batches.at, &batches.size, &append_ms, &is_journaled))
        return NULL;
    const int result = append_copied(self, batches, append_ms, is_journaled, NULL);
    return end_append(self, result);
}

static PyObject *tail_note_change(tail *self, PyObject *Py_UNUSED(none))
{
    self->has_terms = 0;
    return touch_cursors(self) < 0 || call_back(self->all) < 0 ? NULL : Py_NewRef(Py_None);
}

static PyObject *tail_note_committed(tail *self, PyObject *Py_UNUSED(none))
{
    settling given = {0};
    note_committed(self, &given);
    return end_settling(&given) < 0 || call_back(self->all) < 0 ? NULL : Py_NewRef(Py_None);
}

static PyObject *tail_settle(tail *self, PyObject *args)
{
    run *durable;
    if (!PyArg_ParseTuple(args, "O!L", &run_type, &durable, &self->all->calendar_offset_ms))
        return NULL;
    settling given = {0};
    settle_durable(self, durable, &given);
    return end_settling(&given) < 0 ? NULL : Py_NewRef(Py_None);
}

static PyObject *tail_take_waiting(tail *self, PyObject *Py_UNUSED(none))
{
    return take_all(self->waiting);
}

static PyObject *tail_has_memory(tail *self, void *Py_UNUSED(closure))
{
    return PyBool_FromLong(self->segment != NULL);
}

static PyObject *tail_has_role(tail *self, void *role)
{
    return PyBool_FromLong(self->role == (char)(intptr_t)role);
}

static int tail_traverse(tail *self, visitproc visit, void *arg)
{
    TAIL_OBJECTS(VISIT_MEMBER)
    EACH_FOLLOWER(each, self)
        Py_VISIT(each->shipper);
    return 0;
}

static void tail_free(tail *self)
{
    PyObject_GC_UnTrack(self);
    tail **link = chain_of(self->all, self->key_bytes);
    while (*link != NULL && *link != self)
        link = &(*link)->next_in_chain;
    if (*link != NULL)
        *link = self->next_in_chain;
    self->all->memory_bytes -= (long long)(self->bytes.capacity + self->marks.capacity);
    EACH_FOLLOWER(each, self)
        Py_DECREF(each->shipper);
    release(&self->followers);
    release(&self->bytes);
    release(&self->marks);
    TAIL_OBJECTS(DROP_MEMBER)
    Py_TYPE(self)->tp_free(self);
}

#define METHOD(name, flags) {#name, (PyCFunction)tail_##name, flags, NULL}

static PyMethodDef tail_methods[] = {
    METHOD(block, METH_O),
    METHOD(unblock, METH_O),
    METHOD(take_run, METH_NOARGS),
    METHOD(append, METH_VARARGS),
    METHOD(append_copy, METH_VARARGS),
    METHOD(note_change, METH_NOARGS),
    METHOD(note_committed, METH_NOARGS),
    METHOD(settle, METH_VARARGS),
    METHOD(take_waiting, METH_NOARGS),
    METHOD(read, METH_VARARGS),
    METHOD(owed, METH_VARARGS),
    METHOD(note_written, METH_VARARGS),
    METHOD(forget, METH_NOARGS),
    METHOD(lead, METH_VARARGS),
    METHOD(stop_leading, METH_NOARGS),
    METHOD(follow, METH_VARARGS),
    METHOD(stop_following, METH_NOARGS),
    {0},
};

static PyMemberDef tail_members[] = {
    {"is_watched", T_BOOL, offsetof(tail, is_watched), 0, NULL},
    {"own_end", T_LONGLONG, offsetof(tail, own_end), READONLY, NULL},
    {"shipped_end", T_LONGLONG, offsetof(tail, shipped_end), READONLY, NULL},
    {0},
};

static PyGetSetDef tail_properties[] = {
    {"has_memory", (getter)tail_has_memory, NULL, NULL, NULL},
    {"leads", (getter)tail_has_role, NULL, NULL, (void *)LEADER},
    {"follows", (getter)tail_has_role, NULL, NULL, (void *)FOLLOWER},
    {0},
};

PyTypeObject tail_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.Tail",
    .tp_basicsize = sizeof(tail),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .tp_new = tail_new,
    .tp_dealloc = (destructor)tail_free,
    .tp_traverse = (traverseproc)tail_traverse,
    .tp_methods = tail_methods,
    .tp_members = tail_members,
    .tp_getset = tail_properties,
};
