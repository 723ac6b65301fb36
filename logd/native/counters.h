/* The structures behind the classes of counters.py. Python's subclasses explain their fields. */
#ifndef LOGD_COUNTERS_H
#define LOGD_COUNTERS_H

#include "speed.h"

typedef struct {
    PyObject_HEAD
    long long size, next_offset, batches, max_timestamp, last_append_ms;
    long long header_crc, last_crc, last_position, indexed_position, journaled_in;
    char sidecars_stale;
} segment_counters;

typedef struct {
    PyObject_HEAD
    long long written_end, durable_end, _version;
} log_counters;

typedef struct {
    PyObject_HEAD
    long long high_watermark, told_replicated_end, appended_bytes;
} partition_counters;

typedef struct {
    PyObject_HEAD
    long long bytes_max, held, waiting;
} budget_counters;

extern PyTypeObject segment_counters_type, log_counters_type, partition_counters_type;
extern PyTypeObject budget_counters_type;

/* A new reference to an attribute, which must have this type. */
static inline void *counters_in(void *object, PyObject *name, PyTypeObject *type)
{
    PyObject *found = PyObject_GetAttr(object, name);
    if (found != NULL && !PyObject_TypeCheck(found, type)) {
        PyErr_Format(PyExc_TypeError, "%U must be a %s", name, type->tp_name);
        Py_CLEAR(found);
    }
    return found;
}

#endif
