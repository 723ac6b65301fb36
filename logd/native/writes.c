/* Lists of file writes that run without the GIL; see logd/platform/write_thread.py. */

#include "standalone.h"

#include <errno.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

typedef struct {
    int fd;
    const char *bytes;
    Py_ssize_t size;
    long long position;
    ssize_t result;
} file_write;

typedef struct {
    /* This tuple keeps the bytes alive while other threads run. */
    PyObject *given;
    file_write *each;
    Py_ssize_t count;
} write_list;

/* The serving thread owns a slot while it is FILLED, and the holder of the GIL otherwise. */
enum { EMPTY, FILLED, EXECUTED };

typedef struct {
    atomic_int state;
    write_list list;
    /* Whether the last write of the list is a commit. */
    int commits;
} write_slot;

static const char SLOT_NAME[] = "logd.native.write_slot";

static void clear_list(write_list *list)
{
    PyMem_Free(list->each);
    Py_XDECREF(list->given);
    *list = (write_list){0};
}

static int read_list(write_list *list, PyObject *writes)
{
    if ((list->given = PySequence_Tuple(writes)) == NULL)
        return -1;
    list->count = PyTuple_GET_SIZE(list->given);
    if ((list->each = PyMem_Calloc((size_t)list->count, sizeof *list->each)) == NULL) {
        PyErr_NoMemory();
        goto failed;
    }
    for (Py_ssize_t i = 0; i < list->count; i++) {
        file_write *it = &list->each[i];
        PyObject *item = PyTuple_GET_ITEM(list->given, i), *data;
        if (!PyArg_ParseTuple(item, "iSL", &it->fd, &data, &it->position))
            goto failed;
        it->bytes = PyBytes_AS_STRING(data);
        it->size = PyBytes_GET_SIZE(data);
    }
    return 0;
failed:
    clear_list(list);
    return -1;
}

/* Returns the results as a list, and clears `list`. */
static PyObject *take_results(write_list *list)
{
    PyObject *results = PyList_New(list->count);
    for (Py_ssize_t i = 0; results != NULL && i < list->count; i++) {
        PyObject *result = PyLong_FromSsize_t(list->each[i].result);
        if (result == NULL)
            Py_CLEAR(results);
        else
            PyList_SET_ITEM(results, i, result);
    }
    clear_list(list);
    return results;
}

static ssize_t write_from(const file_write *it, Py_ssize_t start)
{
    ssize_t written;
    do
        written = pwrite(it->fd, it->bytes + start, (size_t)(it->size - start),
                         it->position + start);
    while (written < 0 && errno == EINTR);
    return written < 0 ? -errno : written;
}

#ifdef __linux__
static int64_t monotonic_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Writes all bytes and syncs. Returns the microseconds of the sync, at least 1, or -errno. */
static ssize_t commit(const file_write *it)
{
    for (ssize_t at = 0, written; at < it->size; at += written)
        if ((written = write_from(it, at)) < 0)
            return written;
    const int64_t begun_us = monotonic_us();
    while (fdatasync(it->fd) < 0)
        if (errno != EINTR)
            return -errno;
    const int64_t took_us = monotonic_us() - begun_us;
    return (ssize_t)Py_MAX(1, Py_MIN(took_us, INT32_MAX));
}
#else
static ssize_t commit(const file_write *Py_UNUSED(it))
{
    return -ENOSYS;
}
#endif

static void free_slot(PyObject *capsule)
{
    write_slot *slot = PyCapsule_GetPointer(capsule, SLOT_NAME);
    clear_list(&slot->list);
    PyMem_Free(slot);
}

PyObject *native_write_slot(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(none))
{
    write_slot *slot = PyMem_Calloc(1, sizeof *slot);
    if (slot == NULL)
        return PyErr_NoMemory();
    PyObject *capsule = PyCapsule_New(slot, SLOT_NAME, free_slot);
    if (capsule == NULL)
        PyMem_Free(slot);
    return capsule;
}

static write_slot *slot_in_state(PyObject *capsule, int state)
{
    write_slot *slot = PyCapsule_GetPointer(capsule, SLOT_NAME);
    if (slot == NULL || slot->state == state)
        return slot;
    PyErr_SetString(PyExc_RuntimeError, "a slot is filled, executed and emptied, in this order");
    return NULL;
}

PyObject *native_fill_slot(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *capsule, *writes;
    write_slot *slot;
    int commits;
    if (!PyArg_ParseTuple(args, "OOp", &capsule, &writes, &commits)
        || !(slot = slot_in_state(capsule, EMPTY)) || read_list(&slot->list, writes) < 0)
        return NULL;
    slot->commits = commits && slot->list.count;
    slot->state = FILLED;
    Py_RETURN_NONE;
}

PyObject *native_empty_slot(PyObject *Py_UNUSED(module), PyObject *capsule)
{
    write_slot *slot = slot_in_state(capsule, EXECUTED);
    if (slot == NULL)
        return NULL;
    slot->state = EMPTY;
    return take_results(&slot->list);
}

PyObject *native_serve_slot(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *capsule;
    write_slot *slot;
    int wakes, reports;
    if (!PyArg_ParseTuple(args, "Oii", &capsule, &wakes, &reports)
        || !(slot = PyCapsule_GetPointer(capsule, SLOT_NAME)))
        return NULL;
    Py_BEGIN_ALLOW_THREADS
    for (uint64_t event;;) {
        if (read(wakes, &event, sizeof event) < 0 && errno == EINTR)
            continue;
        /* A wake without a list ends the thread. */
        if (slot->state != FILLED)
            break;
        file_write *each = slot->list.each;
        const Py_ssize_t plain = slot->list.count - slot->commits;
        for (Py_ssize_t i = 0; i < plain; i++)
            each[i].result = write_from(&each[i], 0);
        if (slot->commits)
            each[plain].result = commit(&each[plain]);
        slot->state = EXECUTED;
        while (write(reports, &event, sizeof event) < 0 && errno == EINTR)
            continue;
    }
    Py_END_ALLOW_THREADS
    Py_RETURN_NONE;
}
