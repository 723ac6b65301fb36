/* The loan of a connection's socket to its inlet: its beginning, its end, and writing to it.
 *
 * The scheduler still polls a lent socket, and its transport still closes it. Whatever is unusual
 * ends the loan, and goes back to the connection. */

#include "native.h"

#include <sys/socket.h>

/* Older versions of macOS lack it. Python ignores SIGPIPE for its own sockets too. */
#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0
#endif

void leave_line(inlet *it)
{
    line *own = it->line;
    if (own == NULL)
        return;
    *(it->before_in_line ? &it->before_in_line->next_in_line : &own->first) = it->next_in_line;
    *(it->next_in_line ? &it->next_in_line->before_in_line : &own->last) = it->before_in_line;
    it->line = NULL;
}

/* Returns whether the socket has input that no further event will announce. The caller has a
 * reference to the inlet. */
static int end_loan(inlet *it)
{
    if (it->socket < 0)
        return 0;
    PyObject *key = PyLong_FromLong(it->socket);
    const int had_input = it->has_input;
    it->socket = -1;
    it->has_input = 0;
    leave_line(it);
    const int failed = key == NULL || PyDict_DelItem(it->hub->by_socket, key) < 0;
    Py_XDECREF(key);
    return failed ? -1 : had_input;
}

int give_back(inlet *it, span unread, span unsent)
{
    const int has_input = end_loan(it);
    if (has_input < 0)
        return -1;
    return called(PyObject_CallFunction(
        it->on_return, "y#y#O", unread.size ? (const char *)unread.at : "", unread.size,
        unsent.size ? (const char *)unsent.at : "", unsent.size, has_input ? Py_True : Py_False));
}

PyObject *inlet_lend(inlet *self, PyObject *args)
{
    PyObject *socket, *client;
    if (!PyArg_ParseTuple(args, "O!U", &PyLong_Type, &socket, &client) || end_loan(self) < 0)
        return NULL;
    const long descriptor = PyLong_AsLong(socket);
    if (descriptor < 0 || descriptor > INT_MAX || PyDict_Contains(self->hub->by_socket, socket))
        return PyErr_Format(PyExc_ValueError, "an inlet borrows an open socket that no other has");
    if (PyDict_SetItem(self->hub->by_socket, socket, (PyObject *)self) < 0)
        return NULL;
    self->socket = (int)descriptor;
    self->client = (unsigned)PyObject_Hash(client);
    Py_RETURN_NONE;
}

PyObject *inlet_take_back(inlet *self, PyObject *Py_UNUSED(none))
{
    const int has_input = end_loan(self);
    return has_input < 0 ? NULL : PyBool_FromLong(has_input);
}

int send_responses(inlet *it, int64_t now_ns)
{
    buffer frames = {0};
    int result = take_kafka_responses(it, &frames, INT64_MAX);
    Py_ssize_t sent = 0;
    if (result == 0 && frames.size && it->socket >= 0) {
        sent = send(it->socket, frames.at, frames.size, MSG_DONTWAIT | MSG_NOSIGNAL);
        sent = Py_MAX(sent, 0);
        it->bytes_out += sent;
        it->writes++;
    }
    /* The transport has the rules for a client that does not read, or is gone. */
    const span unsent = {frames.size ? frames.at + sent : NULL, (Py_ssize_t)frames.size - sent};
    if (result == 0 && (unsent.size || needs_python(it, now_ns)))
        result = give_back(it, (span){0}, unsent);
    release(&frames);
    return result;
}
