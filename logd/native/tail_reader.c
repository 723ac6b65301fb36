/* The cursors of one connection or stream, as Python sees them. */

#include "tails.h"

#include <structmember.h>

static PyObject *reader_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *keys[] = {"on_news", NULL};
    PyObject *on_news;
    if (!PyArg_ParseTupleAndKeywords(args, named, "O", keys, &on_news))
        return NULL;
    tail_reader *self = (tail_reader *)type->tp_alloc(type, 0);
    if (self != NULL) {
        self->on_news = Py_NewRef(on_news);
        self->touched_end = &self->touched;
    }
    return (PyObject *)self;
}

static int reader_traverse(tail_reader *self, visitproc visit, void *arg)
{
    Py_VISIT(self->on_news);
    return 0;
}

static void reader_free(tail_reader *self)
{
    PyObject_GC_UnTrack(self);
    Py_DECREF(self->on_news);
    release(&self->listed);
    Py_TYPE(self)->tp_free(self);
}

static PyObject *reader_has_news(tail_reader *self, void *Py_UNUSED(closure))
{
    return PyBool_FromLong(self->touched != NULL);
}

static PyMethodDef reader_methods[] = {
    {"follow", (PyCFunction)reader_follow, METH_VARARGS, NULL},
    {"take_fetch", (PyCFunction)reader_take_fetch, METH_VARARGS, NULL},
    {"answer_fetch", (PyCFunction)reader_answer_fetch, METH_VARARGS, NULL},
    {"encode_frames", (PyCFunction)reader_encode_frames, METH_O, NULL},
    {"advance", (PyCFunction)reader_advance, METH_O, NULL},
    {0},
};

static PyMemberDef reader_members[] = {
    {"wants_news", T_BOOL, offsetof(tail_reader, wants_news), 0, NULL},
    {"records_bytes", T_LONGLONG, offsetof(tail_reader, records_bytes), READONLY, NULL},
    {"partitions_read", T_LONGLONG, offsetof(tail_reader, partitions_read), READONLY, NULL},
    {0},
};

static PyGetSetDef reader_properties[] = {
    {"has_news", (getter)reader_has_news, NULL, NULL, NULL},
    {0},
};

PyTypeObject tail_reader_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.TailReader",
    .tp_basicsize = sizeof(tail_reader),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC,
    .tp_new = reader_new,
    .tp_dealloc = (destructor)reader_free,
    .tp_traverse = (traverseproc)reader_traverse,
    .tp_methods = reader_methods,
    .tp_members = reader_members,
    .tp_getset = reader_properties,
};
