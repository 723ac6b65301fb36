/* What all parts do with a tail: ask for its terms, list it, and tell its readers and Python. */

#include "tails.h"

int need_terms(tail *it)
{
    if (it->has_terms)
        return 0;
    if (it->traffic == NULL
        && (it->traffic = PyObject_GetAttr((PyObject *)it->owner, names.traffic)) == NULL)
        return -1;
    PyObject *terms = PyObject_CallMethodNoArgs((PyObject *)it->owner, names.tail_terms);
    it->has_terms = terms != NULL && read_numbers(terms, &it->terms, sizeof it->terms) == 0;
    Py_XDECREF(terms);
    return it->has_terms ? 0 : -1;
}

int note_open(tail *it)
{
    tails *all = it->all;
    if (it->is_listed || it->queued || (it->open == NULL && it->chunk == NULL))
        return 0;
    const int is_delayed = all->on_delayed != Py_None && it->open != NULL && it->terms.in_sync > 1;
    PyObject *list = is_delayed ? all->delayed : all->ready;
    if (PyList_Append(list, (PyObject *)it) < 0)
        return -1;
    it->is_listed = 1;
    all->delayed_runs += is_delayed;
    if (PyList_GET_SIZE(list) > 1)
        return 0;
    return called(PyObject_CallNoArgs(is_delayed ? all->on_delayed : all->on_ready));
}

void count_open(tail *it, int64_t bytes, int64_t batches)
{
    it->all->open_bytes += bytes;
    it->all->open_batches += batches;
}

int evict(tail *it)
{
    if (it->open == NULL && it->chunk == NULL)
        return 0;
    if (called(PyObject_CallOneArg(it->all->on_evict, (PyObject *)it->owner)) < 0)
        return -1;
    return require(it->open == NULL && it->chunk == NULL, "an eviction leaves nothing open");
}

int call_later(tails *all, PyObject *callable)
{
    return PyList_Append(all->calls, callable);
}

int call_back(tails *all)
{
    if (PyErr_Occurred() || !PyList_GET_SIZE(all->calls))
        return PyErr_Occurred() ? -1 : 0;
    PyObject *calls = take_all(all->calls);
    for (Py_ssize_t i = 0; calls != NULL && i < PyList_GET_SIZE(calls); i++)
        if (called(PyObject_CallNoArgs(PyList_GET_ITEM(calls, i))) < 0)
            break;
    Py_XDECREF(calls);
    return PyErr_Occurred() ? -1 : 0;
}

int touch_cursor(cursor *it)
{
    tail_reader *reader = it->reader;
    if (it->is_forgotten)
        return 0;
    if (it->back_touched == NULL) {
        it->next_touched = NULL;
        *(it->back_touched = reader->touched_end) = it;
        reader->touched_end = &it->next_touched;
    }
    if (!reader->wants_news)
        return 0;
    reader->wants_news = 0;
    return call_later(it->tail->all, reader->on_news);
}

void untouch_cursor(cursor *it)
{
    if (it->back_touched == NULL)
        return;
    if ((*it->back_touched = it->next_touched) != NULL)
        it->next_touched->back_touched = it->back_touched;
    else
        it->reader->touched_end = it->back_touched;
    it->back_touched = NULL;
}

int touch_cursors(tail *it)
{
    for (cursor *each = it->cursors; each != NULL; each = each->next)
        if (touch_cursor(each) < 0)
            return -1;
    return 0;
}
