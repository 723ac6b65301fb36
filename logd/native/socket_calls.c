/* Reads and writes of non-blocking sockets that keep the GIL; the twin of socket_calls.py. */

#include "standalone.h"

#include <errno.h>
#include <sys/socket.h>

/* A larger copy takes long enough for another thread to use the time. */
enum { WITH_GIL_BYTES_MAX = 128 * 1024 };

/* The count of bytes, or -1 with OSError. The call never sleeps, so no signal interrupts it. */
static Py_ssize_t transfer(int fd, void *bytes, Py_ssize_t size, int sends)
{
    PyThreadState *released = size > WITH_GIL_BYTES_MAX ? PyEval_SaveThread() : NULL;
    Py_ssize_t count = sends ? send(fd, bytes, (size_t)size, MSG_DONTWAIT | MSG_NOSIGNAL)
                             : recv(fd, bytes, (size_t)size, MSG_DONTWAIT);
    int error = errno;
    if (released != NULL)
        PyEval_RestoreThread(released);
    if (count < 0) {
        errno = error;
        PyErr_SetFromErrno(PyExc_OSError);
    }
    return count;
}

PyObject *native_receive(PyObject *module, PyObject *args)
{
    (void)module;
    int fd;
    Py_ssize_t size;
    if (!PyArg_ParseTuple(args, "in", &fd, &size))
        return NULL;
    PyObject *data = PyBytes_FromStringAndSize(NULL, size);
    if (data == NULL)
        return NULL;
    Py_ssize_t count = transfer(fd, PyBytes_AS_STRING(data), size, 0);
    if (count < 0) {
        Py_DECREF(data);
        return NULL;
    }
    return _PyBytes_Resize(&data, count) < 0 ? NULL : data;
}

PyObject *native_receive_into(PyObject *module, PyObject *args)
{
    (void)module;
    int fd;
    Py_buffer buffer;
    Py_ssize_t size;
    if (!PyArg_ParseTuple(args, "iw*n", &fd, &buffer, &size))
        return NULL;
    Py_ssize_t count = transfer(fd, buffer.buf, Py_MAX(Py_MIN(size, buffer.len), 0), 0);
    PyBuffer_Release(&buffer);
    return count < 0 ? NULL : PyLong_FromSsize_t(count);
}

PyObject *native_send(PyObject *module, PyObject *args)
{
    (void)module;
    int fd;
    Py_buffer data;
    if (!PyArg_ParseTuple(args, "iy*", &fd, &data))
        return NULL;
    Py_ssize_t count = transfer(fd, data.buf, data.len, 1);
    PyBuffer_Release(&data);
    return count < 0 ? NULL : PyLong_FromSsize_t(count);
}
