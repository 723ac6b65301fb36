/* Functions and types that Python calls by themselves, and that know nothing of hub or tails.
 *
 * The Python module of a file's name is its definition, and stands in without the extension.
 */
#ifndef LOGD_STANDALONE_H
#define LOGD_STANDALONE_H

#include "speed.h"

/* Positions in a batch. */
enum {
    LENGTH_AT = 8, EPOCH_AT = 12, MAGIC_AT = 16, ATTRIBUTES_AT = 21, LAST_DELTA_AT = 23,
    BASE_TIME_AT = 27, MAX_TIME_AT = 35, PRODUCER_AT = 43, PRODUCER_EPOCH_AT = 51,
    SEQUENCE_AT = 53, COUNT_AT = 57,
};

/* What module.c finds in Python when it is imported. The objects are never released. */
typedef struct {
    PyObject *batch_header, *crc32c, *urandom;
    int64_t batch_bytes_max, records_max;
} imported_names;
extern imported_names imported;

/* Bytes that grow; all zeros is empty. */
typedef struct { uint8_t *at; size_t size, capacity; } buffer;

/* Returns where `more` bytes can be written, without counting them. */
static inline uint8_t *reserve(buffer *it, size_t more)
{
    if (it->at == NULL || it->size + more > it->capacity) {
        const size_t capacity = Py_MAX(it->size + more, 2 * it->capacity);
        uint8_t *grown = PyMem_Realloc(it->at, capacity);
        if (grown == NULL)
            return (uint8_t *)PyErr_NoMemory();
        it->at = grown;
        it->capacity = capacity;
    }
    return it->at + it->size;
}

static inline void release(buffer *it)
{
    PyMem_Free(it->at);
    *it = (buffer){0};
}

/* checksum.c */
/* Continues the CRC-32C `seed`. The first call needs the GIL. */
uint32_t native_crc32c(uint32_t seed, const uint8_t *from, int64_t size);

/* chain.c */
PyObject *native_verify_chain(PyObject *module, PyObject *args);
PyObject *native_pass_visible(PyObject *module, PyObject *args);

/* key_map.c */
extern PyType_Spec key_map_spec;

/* ledger_lines.c */
PyObject *native_ledger_lines(PyObject *module, PyObject *ends);

/* produced.c */
/* Whether a producer may send a batch that `read_fixed_part` has passed. */
int is_produced(const batch_fields *it);
PyObject *native_produced_header(PyObject *module, PyObject *bytes);

/* producer_table.c */
enum { WINDOW_ENTRY_BYTES = 24 };
extern PyType_Spec producer_table_spec;
int is_producer_table(PyObject *object);
/* 0: the ProducerTable lacks the id. A last sequence of -1: it has no batch in its epoch. */
int find_producer(PyObject *producers, int64_t id, int16_t *epoch, int64_t *last_sequence);
/* Has the processor load the slot of an id, or with `is_entry` what that slot refers to. */
void prefetch_producer(PyObject *producers, int64_t id, int is_entry);
/* For an id that the table lacks. 0: the log's file of idle producers lacks it too. */
int may_be_spilled(PyObject *producers, int64_t id);
/* The ids in the table, the longest idle first, and then -1. `at` begins as 0. */
int64_t next_idlest(PyObject *producers, size_t *at);
/* Whether the id is a key of the dictionary. -1: an exception is set. */
int is_producer_in(PyObject *dictionary, int64_t id);
/* As `ProducerState.remember`, for one stamped batch that has a sequence. The ids in the
 * dictionary `kept` have open transactions. -1: an exception is set. */
int remember_stamped(PyObject *producers, const uint8_t *stamped, int64_t append_ms,
                     int64_t ids_max, PyObject *kept);

/* socket_calls.c */
PyObject *native_receive(PyObject *module, PyObject *args);
PyObject *native_receive_into(PyObject *module, PyObject *args);
PyObject *native_send(PyObject *module, PyObject *args);

/* wide.c */
PyObject *native_remove_wide(PyObject *module, PyObject *args);

/* writes.c, whose functions have no definition in Python */
PyObject *native_write_slot(PyObject *module, PyObject *none);
PyObject *native_fill_slot(PyObject *module, PyObject *args);
PyObject *native_serve_slot(PyObject *module, PyObject *args);
PyObject *native_empty_slot(PyObject *module, PyObject *slot);

#endif
