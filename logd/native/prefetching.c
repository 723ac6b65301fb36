/* With many partitions, little of a tail is in the processor's cache, and a pass over them waits
 * for one pointer after the other. So the misses of several tails are made to overlap. */

#include "tails.h"

enum { LINE_BYTES = 64 };

static void prefetch(const void *at, size_t size)
{
    for (size_t line = 0; at != NULL && line < size; line += LINE_BYTES)
        __builtin_prefetch((const char *)at + line);
}

static void prefetch_buffer_end(const buffer *it, size_t size)
{
    if (it->size)
        prefetch(it->at + it->size - 1, size);
}

static void prefetch_for_append(const tail *it, int step)
{
    if (step == 0) {
        const void *objects[] = {it->open, it->log, it->end.segment, it->end.producers,
                                 it->end.open_transactions};
        for (size_t i = 0; i < Py_ARRAY_LENGTH(objects); i++)
            prefetch(objects[i], 2 * LINE_BYTES);
        prefetch(it->marks.at, 1);
        prefetch_buffer_end(&it->marks, 1);
        prefetch_buffer_end(&it->bytes, 3 * LINE_BYTES);
        return;
    }
    const span first = it->open != NULL ? (span){it->open->data.at, (Py_ssize_t)it->open->data.size}
                                        : it->chunk_records;
    if (it->log != NULL && (it->open != NULL || it->chunk != NULL) && first.size >= FIXED_BYTES)
        prefetch_producer(it->end.producers, signed_at(first.at + PRODUCER_AT, 8), step == 2);
}

static void prefetch_for_answers(const tail *it, int step)
{
    if (step == 0) {
        prefetch(it->waiting, 1);
        prefetch(it->log, 1);
        prefetch(it->key, 1);
    } else if (PyList_GET_SIZE(it->waiting)) {
        const run *oldest = (run *)PyList_GET_ITEM(it->waiting, 0);
        prefetch(step == 1 ? (const void *)oldest : oldest->claims.at, 2 * LINE_BYTES);
    }
}

void prefetch_tails(tail *const *some, Py_ssize_t count, int purpose)
{
    for (Py_ssize_t i = 0; i < count; i++)
        prefetch(some[i], sizeof(tail));
    for (Py_ssize_t i = 0; i < count; i++) {
        prefetch(some[i]->owner, 1);
        prefetch(some[i]->followers.at, some[i]->followers.size);
    }
    for (int step = 0; purpose != FOR_FRAMES && step < 3; step++)
        for (Py_ssize_t i = 0; i < count; i++)
            (purpose == FOR_APPEND ? prefetch_for_append : prefetch_for_answers)(some[i], step);
}

tail *listed_tail(PyObject *list, Py_ssize_t index, int purpose)
{
    if (index % PREFETCHED == 0) {
        tail *some[PREFETCHED];
        const Py_ssize_t count = Py_MIN(PyList_GET_SIZE(list) - index, PREFETCHED);
        for (Py_ssize_t i = 0; i < count; i++)
            some[i] = (tail *)PyList_GET_ITEM(list, index + i);
        prefetch_tails(some, count, purpose);
    }
    return (tail *)PyList_GET_ITEM(list, index);
}
