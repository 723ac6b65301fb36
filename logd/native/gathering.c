/* Puts the batches that inlets have verified into the open runs of their partitions' tails.
 *
 * `Broker.append` is the definition, and gets every batch that the tail's terms do not cover. */

#include "tails.h"

/* A reading of the wall clock that is too old only sends a batch to Python. */
enum { WALL_CLOCK_NS = 1000 * 1000 };

static int64_t wall_ms(hub *self, int64_t now_ns)
{
    if (now_ns >= self->wall_until_ns) {
        self->read_wall_ms = number_of(PyObject_CallNoArgs(self->wall_ms));
        self->wall_until_ns = now_ns + WALL_CLOCK_NS;
    }
    return self->read_wall_ms;
}

/* The compiled ones of a partition's `RULES`, and its quota. 1: the batch passes; 0: it may not.
 * An ordinary batch has no attribute but its codec. */
static int is_covered(hub *owner, tail *to, const checked_batch *it, int64_t now_ns)
{
    const tail_terms *terms = &to->terms;
    const int64_t now_ms = wall_ms(owner, now_ns);
    if (PyErr_Occurred() || need_terms(to) < 0)
        return -1;
    if (terms->write_epoch < 0 || (it->leader_epoch != -1 && it->leader_epoch != terms->write_epoch)
        || it->bytes.size > terms->batch_bytes_max
        || (terms->checks_records && get_be(it->bytes.at + ATTRIBUTES_AT, 2))
        || signed_at(it->bytes.at + MAX_TIME_AT, 8) > (wide)now_ms + terms->ahead_ms_max)
        return 0;
    if (!PyDict_GET_SIZE(owner->full_topics))
        return 1;
    const int is_full = PyDict_Contains(owner->full_topics, PyTuple_GET_ITEM(to->key, 0));
    return is_full < 0 ? -1 : !is_full;
}

static int join(tail *to, span batch, claim made)
{
    const int leader_epoch = (int)to->terms.write_epoch;
    const int fits = to->open != NULL && to->open->leader_epoch == leader_epoch
                     && (int64_t)to->open->data.size + batch.size <= RUN_BYTES_MAX;
    if (!fits && (evict(to) < 0 || !(to->open = new_run((PyObject *)to->owner, leader_epoch))))
        return -1;
    if (add_batch(to->open, batch, made) < 0)
        return -1;
    count_open(to, batch.size, 1);
    return note_open(to);
}

static int submit(hub *owner, const checked_batch *it, claim made)
{
    run *alone = new_run(it->partition, it->leader_epoch);
    int result = alone == NULL ? -1 : add_batch(alone, it->bytes, made);
    if (result == 0)
        result = called(PyObject_CallFunctionObjArgs(owner->submit, it->partition, alone, NULL));
    Py_XDECREF(alone);
    return result;
}

int gather_batch(inlet *from, const checked_batch *it, request *request, uint64_t id,
                 int64_t arrived_ns)
{
    const claim made = {.from = from, .request = request, .id = id, .arrived_ns = arrived_ns,
                        .size = (int32_t)it->bytes.size, .acks = it->acks};
    tail *to = (tail *)PyObject_GetAttr(it->partition, names.tail);
    int result = to == NULL ? -1 : 0;
    if (to != NULL && Py_IS_TYPE(to, &tail_type))
        result = is_covered(from->hub, to, it, arrived_ns);
    if (result >= 0)
        result = result ? join(to, it->bytes, made) : submit(from->hub, it, made);
    Py_XDECREF(to);
    return result;
}
