/* The inlets that have results or expired requests, and the pass that answers them. */

#include "native.h"

/* One pass of answers takes about two milliseconds. While a quiet inlet waits, it is short, so
 * that the loop soon sees the end of a round. */
enum { FLUSHED_MAX = 320, SHORT_FLUSHED_MAX = 16 };

int note_answered(inlet *it)
{
    hub *self = it->hub;
    /* Its other batches share the write. */
    const int is_whole = it->is_quiet && !it->held, passes = is_whole && has_few_quiet(self);
    if (is_whole)
        set_quiet(it, 0);
    if (it->is_answered && !passes)
        return 0;
    it->is_answered = 1;
    self->passing += passes;
    return PyList_Insert(self->answered, passes ? 0 : PY_SSIZE_T_MAX, (PyObject *)it);
}

static int answer(inlet *it, int64_t now_ns)
{
    it->is_answered = 0;
    if (charge_budgets(it) < 0)
        return -1;
    if (it->socket >= 0)
        return send_responses(it, now_ns);
    return called(PyObject_CallFunction(it->on_return, "yyO", "", "", Py_False));
}

static int answer_first(hub *self, Py_ssize_t count)
{
    const int64_t now_ns = hub_now_ns(self);
    PyObject *some = PyErr_Occurred() ? NULL : PyList_GetSlice(self->answered, 0, count);
    self->passing = 0;
    if (some != NULL && PyList_SetSlice(self->answered, 0, count, NULL) == 0) {
        for (Py_ssize_t i = 0; i < PyList_GET_SIZE(some); i++) {
            inlet *it = (inlet *)PyList_GET_ITEM(some, i);
            /* One that has passed may be listed twice. After an error, the others are answered. */
            if (it->is_answered && answer(it, now_ns) < 0)
                PyErr_WriteUnraisable((PyObject *)it);
        }
    }
    Py_XDECREF(some);
    return PyErr_Occurred() ? -1 : 0;
}

int ask_for_flush(hub *self)
{
    /* The pass would follow the beginning of the next round. */
    const int has_others = PyList_GET_SIZE(self->answered) > self->passing;
    if (self->passing && has_others && !self->is_taking && answer_first(self, self->passing) < 0)
        return -1;
    if (self->is_flush_due || !PyList_GET_SIZE(self->answered))
        return 0;
    self->is_flush_due = 1;
    /* No other answer could share the write of a lone one, so that need not wait for the pass. */
    const inlet *first = (inlet *)PyList_GET_ITEM(self->answered, 0);
    const int is_lone = PyList_GET_SIZE(self->answered) == 1 && !first->held && !self->is_taking;
    return called(PyObject_CallOneArg(self->on_answers, is_lone ? Py_True : Py_False));
}

PyObject *hub_flush(hub *self, PyObject *Py_UNUSED(none))
{
    const int result = answer_first(self, has_few_quiet(self) ? SHORT_FLUSHED_MAX : FLUSHED_MAX);
    self->is_flush_due = 0;
    return result < 0 || ask_for_flush(self) < 0 ? NULL : Py_NewRef(Py_None);
}

PyObject *hub_expire(hub *self, PyObject *Py_UNUSED(none))
{
    const int64_t now_ns = hub_now_ns(self);
    int64_t next_ns = INT64_MAX;
    for (inlet *each = self->inlets; each != NULL && !PyErr_Occurred(); each = each->next) {
        if (each->oldest != NULL && each->oldest->deadline_ns <= now_ns)
            note_answered(each);
        else if (each->oldest != NULL)
            next_ns = Py_MIN(next_ns, each->oldest->deadline_ns);
    }
    self->deadline_ns = INT64_MAX;
    if (PyErr_Occurred() || note_deadline(self, next_ns) < 0 || ask_for_flush(self) < 0)
        return NULL;
    Py_RETURN_NONE;
}
