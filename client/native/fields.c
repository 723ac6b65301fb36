/* The storage of a record for `send_many`: quick to make, and read by the intake without a call. */

#include "produce.h"

#include <structmember.h>

static char *names[] = {"value", "key", "headers", "partition", "timestamp", NULL};

/* Sorts arguments that are in order, faster than Python's parser; 0: they are left to it. */
static int sort_arguments(PyObject *args, PyObject *kwargs, PyObject **given)
{
    Py_ssize_t positional = PyTuple_GET_SIZE(args);
    if (positional > FIELDS)
        return 0;
    for (Py_ssize_t i = 0; i < positional; i++)
        given[i] = PyTuple_GET_ITEM(args, i);
    PyObject *name, *value;
    for (Py_ssize_t at = 0; kwargs != NULL && PyDict_Next(kwargs, &at, &name, &value);) {
        if (!PyUnicode_Check(name))
            return 0;
        Py_ssize_t i = positional;
        while (i < FIELDS && PyUnicode_CompareWithASCIIString(name, names[i]) != 0)
            i++;
        if (i == FIELDS)
            return 0;
        given[i] = value;
    }
    return 1;
}

static int fields_init(record_fields *self, PyObject *args, PyObject *kwargs)
{
    PyObject *no_headers = PyTuple_New(0);
    if (no_headers == NULL)
        return -1;
    PyObject *given[FIELDS] = {Py_None, Py_None, no_headers, Py_None, Py_None};
    int sorted = sort_arguments(args, kwargs, given)
                 || PyArg_ParseTupleAndKeywords(args, kwargs, "|OOOOO:ProducerRecord", names, given,
                                                given + 1, given + 2, given + 3, given + 4);
    for (int i = 0; sorted && i < FIELDS; i++)
        Py_XSETREF(self->items[i], Py_NewRef(given[i]));
    Py_DECREF(no_headers);
    return sorted ? 0 : -1;
}

static int fields_traverse(record_fields *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    for (int i = 0; i < FIELDS; i++)
        Py_VISIT(self->items[i]);
    return 0;
}

static int fields_clear(record_fields *self)
{
    for (int i = 0; i < FIELDS; i++)
        Py_CLEAR(self->items[i]);
    return 0;
}

static void fields_dealloc(record_fields *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    fields_clear(self);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMemberDef fields_members[] = {
    {"value", T_OBJECT_EX, offsetof(record_fields, items[FIELD_VALUE]), 0, NULL},
    {"key", T_OBJECT_EX, offsetof(record_fields, items[FIELD_KEY]), 0, NULL},
    {"headers", T_OBJECT_EX, offsetof(record_fields, items[FIELD_HEADERS]), 0, NULL},
    {"partition", T_OBJECT_EX, offsetof(record_fields, items[FIELD_PARTITION]), 0, NULL},
    {"timestamp", T_OBJECT_EX, offsetof(record_fields, items[FIELD_TIMESTAMP]), 0, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyType_Slot fields_slots[] = {
    {Py_tp_doc, "RecordFields(value=None, key=None, headers=(), partition=None, timestamp=None)\n"
                "--\n\nThe storage of a record for Intake.extend."},
    {Py_tp_init, fields_init},
    {Py_tp_traverse, fields_traverse},
    {Py_tp_clear, fields_clear},
    {Py_tp_dealloc, fields_dealloc},
    {Py_tp_members, fields_members},
    {0, NULL},
};

static PyType_Spec fields_spec = {
    .name = "logd_wire._speed.RecordFields",
    .basicsize = sizeof(record_fields),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC,
    .slots = fields_slots,
};

PyTypeObject *speed_fields_type(PyObject *module)
{
    PyObject *type = PyType_FromModuleAndSpec(module, &fields_spec, NULL);
    if (type == NULL)
        return NULL;
    /* By this a dataclass knows that its fields are here, and makes no slots that hide them. */
    PyObject *slots = Py_BuildValue("(sssss)", names[0], names[1], names[2], names[3], names[4]);
    if (slots == NULL || PyObject_SetAttrString(type, "__slots__", slots) < 0)
        Py_CLEAR(type);
    Py_XDECREF(slots);
    return (PyTypeObject *)type;
}
