/* fields_as_members; logd_wire/_pure_outlet.py is the definition.
 *
 * The interpreter reads a member in one specialized instruction. For a field of a named tuple it
 * looks the name up in the class, and calls a descriptor.
 */

#include "speed.h"

#include <structmember.h>

#define ITEM(name, index)                                                                          \
    {name, T_OBJECT_EX, offsetof(PyTupleObject, ob_item) + (index) * sizeof(PyObject *), READONLY, \
     NULL}

static PyMemberDef members[ROW_MEMBERS] = {
    ITEM("topic", 0), ITEM("partition", 1), ITEM("offset", 2),       ITEM("key", 3),
    ITEM("value", 4), ITEM("headers", 5),   ITEM("timestamp_ms", 6),
};

/* `tuple.__new__` makes a row of any length, and a member does not check it. A missing item is
 * therefore there as NULL, for which a member raises AttributeError. */
static PyObject *padded_row(PyTypeObject *type, Py_ssize_t size)
{
    PyObject *row = PyType_GenericAlloc(type, Py_MAX(size, ROW_MEMBERS));
    if (row != NULL)
        Py_SET_SIZE((PyVarObject *)row, size);
    return row;
}

PyObject *speed_fields_as_members(PyObject *module, PyObject *row)
{
    (void)module;
    if (!speed_is_plain_tuple(row)) {
        PyErr_SetString(PyExc_TypeError, "fields_as_members() takes the class of a named tuple");
        return NULL;
    }
    for (int i = 0; i < ROW_MEMBERS; i++) {
        PyObject *member = PyDescr_NewMember((PyTypeObject *)row, &members[i]);
        int status = member == NULL ? -1 : PyObject_SetAttrString(row, members[i].name, member);
        Py_XDECREF(member);
        if (status < 0)
            return NULL;
    }
    ((PyTypeObject *)row)->tp_alloc = padded_row;
    Py_RETURN_NONE;
}
