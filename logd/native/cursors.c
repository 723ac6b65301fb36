/* A reader's place in a tail, and what it may read there. */

#include "tails.h"

#include <structmember.h>

PyObject *reader_follow(tail_reader *self, PyObject *args)
{
    tail *of;
    PyObject *topic = NULL;
    long long id, offset, told_end, told_start, leader_epoch = -1, last_epoch = -1, bytes_max = 0;
    if (!PyArg_ParseTuple(args, "O!LLLL|SLLL", &tail_type, &of, &id, &offset, &told_end,
                          &told_start, &topic, &leader_epoch, &last_epoch, &bytes_max))
        return NULL;
    cursor *made = (cursor *)cursor_type.tp_alloc(&cursor_type, 0);
    if (made == NULL)
        return NULL;
    made->tail = (tail *)Py_NewRef(of);
    made->reader = (tail_reader *)Py_NewRef(self);
    made->topic = Py_XNewRef(topic);
    made->id = id;
    made->offset = offset;
    made->told_end = told_end;
    made->told_start = told_start;
    made->leader_epoch = leader_epoch;
    made->last_epoch = last_epoch;
    made->bytes_max = bytes_max;
    /* Without readers, `show_committed` does not look whether the terms still allow any. */
    if (of->cursors == NULL)
        of->has_terms = 0;
    if ((made->next = of->cursors) != NULL)
        made->next->back = &made->next;
    *(made->back = &of->cursors) = made;
    if (touch_cursor(made) < 0 || call_back(of->all) < 0)
        Py_CLEAR(made);
    return (PyObject *)made;
}

int read_news(cursor *it, span *found)
{
    tail *of = it->tail;
    const tail_terms *terms = &of->terms;
    const int64_t end = of->owner->high_watermark;
    *found = (span){0};
    if (!of->has_terms || terms->read_epoch < 0 || it->offset < terms->start_offset)
        return 0;
    if (it->offset >= end)
        return it->offset == end;
    int64_t next_offset;
    const mark *first, *last;
    *found = read_memory(of, it->offset, end, INT64_MAX, &next_offset, &first, &last);
    return found->size && first->offset >= of->plain_offset && next_offset == end;
}

int count_read(cursor *it, int64_t next_offset, int64_t size)
{
    if (!size)
        return 0;
    it->tail->all->reads++;
    add_number(it->tail->traffic, names.fetched_records, next_offset - it->offset);
    return add_number(it->tail->traffic, names.fetched_bytes, size);
}

static int cursor_clear(cursor *self)
{
    if (self->reader != NULL) {
        untouch_cursor(self);
        if ((*self->back = self->next) != NULL)
            self->next->back = self->back;
        /* The request under way may list it. */
        self->reader->has_request = 0;
    }
    Py_CLEAR(self->reader);
    Py_CLEAR(self->tail);
    Py_CLEAR(self->topic);
    return 0;
}

static PyObject *cursor_close(cursor *self, PyObject *Py_UNUSED(none))
{
    cursor_clear(self);
    Py_RETURN_NONE;
}

static int cursor_traverse(cursor *self, visitproc visit, void *arg)
{
    Py_VISIT(self->tail);
    Py_VISIT(self->reader);
    return 0;
}

static void cursor_free(cursor *self)
{
    PyObject_GC_UnTrack(self);
    cursor_clear(self);
    Py_TYPE(self)->tp_free(self);
}

static PyObject *cursor_entry(cursor *self, void *Py_UNUSED(closure))
{
    return PyBytes_FromStringAndSize((const char *)self->entry, self->entry_bytes);
}

static PyMethodDef cursor_methods[] = {
    {"close", (PyCFunction)cursor_close, METH_NOARGS, NULL},
    {0},
};

#define NUMBER(name) {#name, T_LONGLONG, offsetof(cursor, name), READONLY, NULL}

static PyMemberDef cursor_members[] = {
    NUMBER(id), NUMBER(offset), NUMBER(told_end), NUMBER(told_start),
    {"is_forgotten", T_BOOL, offsetof(cursor, is_forgotten), READONLY, NULL},
    {0},
};

static PyGetSetDef cursor_properties[] = {
    {"entry", (getter)cursor_entry, NULL, NULL, NULL},
    {0},
};

PyTypeObject cursor_type = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "logd.native.Cursor",
    .tp_basicsize = sizeof(cursor),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_HAVE_GC | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .tp_dealloc = (destructor)cursor_free,
    .tp_traverse = (traverseproc)cursor_traverse,
    .tp_clear = (inquiry)cursor_clear,
    .tp_methods = cursor_methods,
    .tp_members = cursor_members,
    .tp_getset = cursor_properties,
};
