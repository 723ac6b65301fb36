/* What an inlet may take: its grant, its budgets, and the check of a batch.
 *
 * `ProduceWriter.start` and `verify_produced_batch` are the definition. */

#include "native.h"

/* An inlet tells its account of its requests once so many speak against the last verdict. */
enum { UNTOLD_MAX = 4 };

static int64_t room_of(const budget_counters *budget)
{
    return budget->waiting ? 0 : Py_MAX(budget->bytes_max - budget->held, 0);
}

static int has_bucket(const inlet *self)
{
    return self->bucket != NULL && self->bucket != Py_None;
}

int64_t inlet_room(const inlet *self)
{
    if (self->generation != self->hub->generation)
        return 0;
    const int64_t room = Py_MIN(room_of(self->own_budget), room_of(self->hub->budget));
    if (!has_bucket(self))
        return room;
    const int64_t bytes_max = get_number(self->bucket, names.bytes_max);
    const int64_t quota = bytes_max - get_number(self->bucket, names.held);
    return PyErr_Occurred() ? -1 : Py_MIN(room, Py_MAX(quota, 0));
}

static int ask_account(inlet *self)
{
    PyObject *account = Py_NewRef(self->account);
    PyObject *verdict = PyObject_CallMethod(account, "note_requests", "LL", self->lone, self->piled);
    self->lone = self->piled = 0;
    self->is_light = verdict == Py_True;
    Py_DECREF(account);
    return called(verdict);
}

int note_request(inlet *self, int32_t acks)
{
    ++*(self->held || self->is_answered ? &self->piled : &self->lone);
    const int is_due = (self->is_light ? self->piled : self->lone) >= UNTOLD_MAX;
    if (is_due && self->account != NULL && ask_account(self) < 0)
        return -1;
    set_quiet(self, acks && self->is_light);
    self->hub->quiet_requests += self->is_quiet && has_few_quiet(self->hub);
    return 0;
}

int charge_budgets(inlet *self)
{
    const int64_t taken = self->unmetered;
    self->unmetered = 0;
    if (taken && has_bucket(self) && add_number(self->bucket, names.held, taken) < 0)
        return -1;
    const int64_t more = self->held - self->charged;
    self->charged = self->held;
    if (more < 0 && (self->own_budget->waiting || self->hub->budget->waiting))
        return called(PyObject_CallMethod(self->budget, "release", "L", (long long)-more));
    self->own_budget->held += more;
    self->hub->budget->held += more;
    return 0;
}

/* A producer's batch that verifies, and that a run can take without a correction. */
static int is_ordinary(span bytes)
{
    const uint8_t *at = bytes.at;
    batch_fields it;
    int64_t size;
    return read_fixed_part(at, bytes.size, SMALL_BATCH_BYTES, imported.records_max, &it, &size)
           && size == bytes.size && is_produced(&it) && it.max_timestamp >= it.base_timestamp
           && native_crc32c(0, at + CRC_POSITION, bytes.size - CRC_POSITION)
                  == get_be(at + CRC_FIELD_POSITION, 4);
}

/* A queue has the last word on each of its batches. */
static int suits_partition(const hub *owner, const checked_batch *it)
{
    PyObject *verdict = PyObject_GetAttr(it->partition, names.is_queue);
    if (verdict == Py_True)
        Py_SETREF(verdict, PyObject_CallFunction(owner->takes_jobs, "Oy#", it->partition,
                                                 it->bytes.at, (Py_ssize_t)it->bytes.size));
    else if (verdict != NULL)
        Py_SETREF(verdict, Py_NewRef(Py_True));
    const int result = verdict == NULL ? -1 : verdict == Py_True;
    Py_XDECREF(verdict);
    return result;
}

int check_batch(const inlet *self, PyObject *topic_id, int32_t partition, checked_batch *into)
{
    const int is_allowed = PySet_Contains(self->streams, topic_id);
    if (is_allowed <= 0 || !is_ordinary(into->bytes))
        return Py_MIN(is_allowed, 0);
    PyObject *index = PyLong_FromLong(partition);
    PyObject *key = index == NULL ? NULL : PyTuple_Pack(2, topic_id, index);
    if (key != NULL)
        into->partition = Py_XNewRef(PyDict_GetItemWithError(self->hub->partitions, key));
    Py_XDECREF(index);
    Py_XDECREF(key);
    return into->partition != NULL ? suits_partition(self->hub, into) : PyErr_Occurred() ? -1 : 0;
}

void forget_batches(checked_batch *batches, Py_ssize_t count)
{
    for (checked_batch *each = batches; each < batches + count; each++)
        Py_XDECREF(each->partition);
}
