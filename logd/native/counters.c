/* Lets Python read and set the fields of counters.h as attributes. */

#include "counters.h"

#include <structmember.h>

#define NUMBER(of, name) {#name, T_LONGLONG, offsetof(of##_counters, name), 0, NULL}
#define COUNTERS_TYPE(of, name, ...) \
    PyTypeObject of##_counters_type = { \
        PyVarObject_HEAD_INIT(NULL, 0) \
        .tp_name = "logd.native." name, \
        .tp_basicsize = sizeof(of##_counters), \
        .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE, \
        .tp_new = PyType_GenericNew, \
        .tp_members = (PyMemberDef[]){__VA_ARGS__, {0}}, \
    }

COUNTERS_TYPE(segment, "SegmentCounters", NUMBER(segment, size), NUMBER(segment, next_offset),
              NUMBER(segment, batches), NUMBER(segment, max_timestamp),
              NUMBER(segment, last_append_ms), NUMBER(segment, header_crc),
              NUMBER(segment, last_crc), NUMBER(segment, last_position),
              NUMBER(segment, indexed_position), NUMBER(segment, journaled_in),
              {"sidecars_stale", T_BOOL, offsetof(segment_counters, sidecars_stale), 0, NULL});

COUNTERS_TYPE(log, "LogCounters", NUMBER(log, written_end), NUMBER(log, durable_end),
              NUMBER(log, _version));

COUNTERS_TYPE(partition, "PartitionCounters", NUMBER(partition, high_watermark),
              NUMBER(partition, told_replicated_end), NUMBER(partition, appended_bytes));

COUNTERS_TYPE(budget, "BudgetCounters", NUMBER(budget, bytes_max), NUMBER(budget, held),
              NUMBER(budget, waiting));
