/* The clock of sessions and a deadline on it; logd_wire/_pure_outlet.py defines Lease. */

#include "speed.h"

#include <structmember.h>
#include <time.h>

/* -1 with OSError. */
static double read_uptime_ms(void)
{
#ifdef CLOCK_BOOTTIME
    const clockid_t clock = CLOCK_BOOTTIME;
#else
    const clockid_t clock = CLOCK_MONOTONIC;
#endif
    struct timespec now;
    if (clock_gettime(clock, &now) != 0) {
        PyErr_SetFromErrno(PyExc_OSError);
        return -1;
    }
    return ((double)now.tv_sec + (double)now.tv_nsec * 1e-9) * 1000;
}

PyObject *speed_uptime_ms(PyObject *module, PyObject *unused)
{
    (void)module;
    (void)unused;
    double now = read_uptime_ms();
    return now < 0 ? NULL : PyFloat_FromDouble(now);
}

/* What calling `clock` returns; -1 with an exception. */
static double read_clock(PyObject *clock)
{
    if (PyCFunction_CheckExact(clock) && PyCFunction_GET_FUNCTION(clock) == speed_uptime_ms)
        return read_uptime_ms();
    Py_INCREF(clock);
    PyObject *answer = PyObject_CallNoArgs(clock);
    double now = answer == NULL ? -1 : PyFloat_AsDouble(answer);
    Py_XDECREF(answer);
    Py_DECREF(clock);
    return now;
}

typedef struct {
    PyObject_HEAD
    PyObject *now_ms; /* NULL: deleted */
    double until_ms;
} lease;

int speed_is_over(const speed_state *state, PyObject *object)
{
    lease *self = (lease *)object;
    if (!Py_IS_TYPE(object, state->lease_type) || self->now_ms == NULL) {
        PyErr_SetString(PyExc_TypeError, "not a Lease with a clock");
        return -1;
    }
    Py_INCREF(self);
    double now = read_clock(self->now_ms);
    int over = now == -1 && PyErr_Occurred() ? -1 : now >= self->until_ms;
    Py_DECREF(self);
    return over;
}

static PyObject *lease_over(PyObject *self, PyObject *unused)
{
    (void)unused;
    int over = speed_is_over(PyType_GetModuleState(Py_TYPE(self)), self);
    return over < 0 ? NULL : PyBool_FromLong(over);
}

static PyObject *lease_new(PyTypeObject *type, PyObject *args, PyObject *named)
{
    static char *names[] = {"now_ms", "until_ms", NULL};
    PyObject *now_ms;
    double until_ms = INFINITY;
    if (!PyArg_ParseTupleAndKeywords(args, named, "O|d:Lease", names, &now_ms, &until_ms))
        return NULL;
    lease *self = (lease *)type->tp_alloc(type, 0);
    if (self == NULL)
        return NULL;
    self->now_ms = Py_NewRef(now_ms);
    self->until_ms = until_ms;
    return (PyObject *)self;
}

static int lease_traverse(lease *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->now_ms);
    return 0;
}

static int lease_clear(lease *self)
{
    Py_CLEAR(self->now_ms);
    return 0;
}

static void lease_dealloc(lease *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    lease_clear(self);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMemberDef lease_members[] = {
    {"now_ms", T_OBJECT_EX, offsetof(lease, now_ms), 0, NULL},
    {"until_ms", T_DOUBLE, offsetof(lease, until_ms), 0, NULL},
    {NULL, 0, 0, 0, NULL},
};

static PyMethodDef lease_methods[] = {
    {"over", lease_over, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot lease_slots[] = {
    {Py_tp_doc, "A permission that ends at `until_ms` on the clock `now_ms`."},
    {Py_tp_new, lease_new},
    {Py_tp_dealloc, lease_dealloc},
    {Py_tp_traverse, lease_traverse},
    {Py_tp_clear, lease_clear},
    {Py_tp_members, lease_members},
    {Py_tp_methods, lease_methods},
    {0, NULL},
};

PyType_Spec speed_lease_spec = {
    .name = "logd_wire._speed.Lease",
    .basicsize = sizeof(lease),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_HAVE_GC,
    .slots = lease_slots,
};
