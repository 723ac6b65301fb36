/* `async for` over a consumer; `shortcut` in logd_wire/_pure_outlet.py is the definition.
 *
 * Each item of an async generator costs two objects and an exception. The shortcut takes rows
 * straight from the outlet, and leaves everything else to the generator.
 */

#include "speed.h"

typedef struct {
    PyObject_HEAD
    speed_state *state;
    PyObject *generator;
    PyObject *outlet;
    PyObject *turn;
    int is_open; /* the generator rests at a yield */
    int is_shared; /* the application can reach the generator, and end it at any time */
} shortcut;

/* What `__anext__` returns: a coroutine to asyncio. It takes no row until it is awaited. */
typedef struct {
    PyObject_HEAD
    shortcut *of;
    PyObject *inner; /* the generator's own step, or NULL */
    int is_done;
} step;

/* ---- one step -------------------------------------------------------------------------------- */

/* The generator's step (borrowed), made if there is none yet; NULL with an exception. */
static PyObject *inner_step(step *self)
{
    self->of->is_open = 0;
    if (self->inner == NULL)
        self->inner = PyObject_CallMethod(self->of->generator, "__anext__", NULL);
    return self->inner;
}

/* Hands the exception that is set to the generator, which ends as if it had raised it. */
static int pass_exception(step *self)
{
    PyObject *type, *problem, *traceback;
    PyErr_Fetch(&type, &problem, &traceback);
    PyErr_NormalizeException(&type, &problem, &traceback);
    if (traceback != NULL)
        PyException_SetTraceback(problem, traceback);
    self->inner = PyObject_CallMethod(self->of->generator, "athrow", "(O)", problem);
    Py_DECREF(type);
    Py_DECREF(problem);
    Py_XDECREF(traceback);
    return self->inner == NULL ? -1 : 0;
}

static PySendResult step_resume(step *self, PyObject *value, PyObject **result)
{
    shortcut *of = self->of;
    *result = NULL;
    if (self->is_done) {
        PyErr_SetString(PyExc_RuntimeError, "cannot reuse already awaited __anext__()");
        return PYGEN_ERROR;
    }
    if (self->inner == NULL && of->is_open) {
        if (speed_is_over(of->state, of->turn) == 0 && (*result = PyIter_Next(of->outlet))) {
            self->is_done = 1;
            return PYGEN_RETURN;
        }
        if (PyErr_Occurred() && pass_exception(self) < 0)
            return PYGEN_ERROR;
    }
    if (inner_step(self) == NULL)
        return PYGEN_ERROR;
    PySendResult outcome = PyIter_Send(self->inner, value, result);
    of->is_open = outcome == PYGEN_RETURN && !of->is_shared;
    return outcome;
}

static PyObject *step_send(step *self, PyObject *value)
{
    PyObject *result;
    if (step_resume(self, value, &result) != PYGEN_RETURN)
        return result;
    /* Made here: PyErr_SetObject would take a tuple for the exception's arguments. */
    PyObject *stop = PyObject_CallOneArg(PyExc_StopIteration, result);
    Py_DECREF(result);
    if (stop != NULL)
        PyErr_SetObject(PyExc_StopIteration, stop);
    Py_XDECREF(stop);
    return NULL;
}

static PyObject *step_next(step *self)
{
    return step_send(self, Py_None);
}

static PyObject *step_throw(step *self, PyObject *args)
{
    return inner_step(self) == NULL ? NULL : PyObject_CallMethod(self->inner, "throw", "O", args);
}

static PyObject *step_close(step *self, PyObject *unused)
{
    (void)unused;
    self->is_done = 1;
    if (self->inner == NULL)
        Py_RETURN_NONE;
    return PyObject_CallMethod(self->inner, "close", NULL);
}

static int step_traverse(step *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->of);
    Py_VISIT(self->inner);
    return 0;
}

static void step_dealloc(step *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    Py_XDECREF(self->inner);
    Py_XDECREF(self->of);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyMethodDef step_methods[] = {
    {"send", (PyCFunction)step_send, METH_O, NULL},
    {"throw", (PyCFunction)step_throw, METH_VARARGS, NULL},
    {"close", (PyCFunction)step_close, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static PyType_Slot step_slots[] = {
    {Py_tp_dealloc, step_dealloc},
    {Py_tp_traverse, step_traverse},
    {Py_tp_methods, step_methods},
    {Py_tp_iter, PyObject_SelfIter},
    {Py_tp_iternext, step_next},
    {Py_am_await, PyObject_SelfIter},
    {Py_am_send, step_resume},
    {0, NULL},
};

PyType_Spec speed_step_spec = {
    .name = "logd_wire._speed.Step",
    .basicsize = sizeof(step),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_HAVE_GC
             | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = step_slots,
};

/* ---- the iterator ---------------------------------------------------------------------------- */

static PyObject *shortcut_next(shortcut *self)
{
    step *made = (step *)PyType_GenericAlloc(self->state->step_type, 0);
    if (made != NULL)
        made->of = (shortcut *)Py_NewRef(self);
    return (PyObject *)made;
}

/* A method of the generator. Every later step goes through the generator. */
static PyObject *generator_method(shortcut *self, void *name)
{
    self->is_open = 0;
    self->is_shared = 1;
    return PyObject_GetAttrString(self->generator, name);
}

static int shortcut_traverse(shortcut *self, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE(self));
    Py_VISIT(self->generator);
    Py_VISIT(self->outlet);
    Py_VISIT(self->turn);
    return 0;
}

static void shortcut_dealloc(shortcut *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    Py_XDECREF(self->generator);
    Py_XDECREF(self->outlet);
    Py_XDECREF(self->turn);
    type->tp_free(self);
    Py_DECREF(type);
}

static PyGetSetDef shortcut_getset[] = {
    {"aclose", (getter)generator_method, NULL, NULL, "aclose"},
    {"asend", (getter)generator_method, NULL, NULL, "asend"},
    {"athrow", (getter)generator_method, NULL, NULL, "athrow"},
    {NULL, NULL, NULL, NULL, NULL},
};

static PyType_Slot shortcut_slots[] = {
    {Py_tp_dealloc, shortcut_dealloc},
    {Py_tp_traverse, shortcut_traverse},
    {Py_tp_getset, shortcut_getset},
    {Py_am_aiter, PyObject_SelfIter},
    {Py_am_anext, shortcut_next},
    {0, NULL},
};

PyType_Spec speed_shortcut_spec = {
    .name = "logd_wire._speed.Shortcut",
    .basicsize = sizeof(shortcut),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_HAVE_GC
             | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = shortcut_slots,
};

PyObject *speed_shortcut(PyObject *module, PyObject *const *args, Py_ssize_t nargs)
{
    speed_state *state = PyModule_GetState(module);
    if (nargs != 3 || !PyIter_Check(args[1])) {
        PyErr_SetString(PyExc_TypeError, "shortcut() takes a generator, an iterator and a Lease");
        return NULL;
    }
    shortcut *made = (shortcut *)PyType_GenericAlloc(state->shortcut_type, 0);
    if (made == NULL)
        return NULL;
    made->state = state;
    made->generator = Py_NewRef(args[0]);
    made->outlet = Py_NewRef(args[1]);
    made->turn = Py_NewRef(args[2]);
    return (PyObject *)made;
}
