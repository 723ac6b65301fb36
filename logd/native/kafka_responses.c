/* The responses that an inlet owes on Kafka's port. They leave in the order of their requests.
 *
 * `ResponseQueue` is the definition. Python writes a response with an error or a timeout. */

#include "native.h"

void free_if_unused(request *it)
{
    if (it->is_queued || it->claims)
        return;
    for (slot *each = it->slots; each < it->slots + it->count; each++) {
        Py_XDECREF(each->topic);
        Py_XDECREF(each->error);
    }
    PyMem_Free(it);
}

static void drop_oldest(inlet *self)
{
    request *it = self->oldest;
    if ((self->oldest = it->next) == NULL)
        self->newest = NULL;
    self->answered++;
    self->weight -= it->count;
    it->is_queued = 0;
    free_if_unused(it);
}

void drop_requests(inlet *self)
{
    while (self->oldest != NULL)
        drop_oldest(self);
}

int take_kafka_responses(inlet *self, buffer *to, int64_t answered_max)
{
    for (request *it; (it = self->oldest) != NULL; drop_oldest(self)) {
        if (self->answered >= answered_max)
            return 0;
        /* The hub has passed over its deadline while it was not the oldest. */
        if (it->missing || it->has_failed)
            return note_deadline(self->hub, it->deadline_ns);
        if (it->acks && write_kafka_response(it, to) < 0)
            return -1;
    }
    return 0;
}

int needs_python(const inlet *self, int64_t now_ns)
{
    const request *it = self->oldest;
    return it != NULL && (it->missing ? it->deadline_ns <= now_ns : it->has_failed);
}

PyObject *inlet_take_responses(inlet *self, PyObject *answered_max)
{
    const int64_t limit = PyLong_AsLongLong(answered_max);
    buffer frames = {0};
    /* A lent socket has one writer, or its bytes could pass those that the transport has queued. */
    const int failed =
        PyErr_Occurred() || (self->socket < 0 && take_kafka_responses(self, &frames, limit) < 0);
    PyObject *joined =
        failed ? NULL : PyBytes_FromStringAndSize((char *)frames.at, (Py_ssize_t)frames.size);
    release(&frames);
    return joined;
}

static PyObject *row_of(const slot *it)
{
    PyObject *topic = it->topic != NULL ? it->topic : Py_None;
    if (!it->has_result || it->error != NULL)
        return Py_BuildValue("OiO", topic, it->partition, it->has_result ? it->error : Py_None);
    return Py_BuildValue("Oi(LLL)", topic, it->partition, (long long)it->base_offset,
                         (long long)it->log_append_time, (long long)it->log_start_offset);
}

PyObject *inlet_take_failed(inlet *self, PyObject *Py_UNUSED(none))
{
    const int64_t now_ns = hub_now_ns(self->hub);
    if (PyErr_Occurred() || self->socket >= 0 || !needs_python(self, now_ns))
        return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
    /* An allocation may run a finalizer that closes the inlet, so the request leaves it first. */
    request *it = self->oldest;
    it->claims++;
    drop_oldest(self);
    PyObject *rows = PyList_New(0);
    for (int32_t i = 0; rows != NULL && i < it->count; i++)
        if (collect(rows, row_of(&it->slots[i])) < 0)
            Py_CLEAR(rows);
    PyObject *failed = Py_BuildValue("iiiN", it->version, it->correlation_id, it->acks, rows);
    it->claims--;
    free_if_unused(it);
    return failed;
}
