/* The producers of a log, packed; producer_table.py says what the methods do.
 *
 * Entries lie one behind the other in the order of their last use. One that changes is marked as
 * gone and written again at the end, and a full area is copied without those that are gone. An
 * index of positions, probed one behind the other, finds an id.
 *
 *     size u16 · id · last ms · count · epoch · last sequence · count x {sequences · offset · ms}
 *
 * All but the size are varints. The newest batch comes first, and each is stored as its distance
 * from the one before, which takes about 5 bytes where a snapshot takes 24. All sums wrap around,
 * so any numbers come back as they were.
 */

#include "standalone.h"

#include <structmember.h>

enum { HEAD_BYTES = 19, BATCH_VARINTS = 3, COUNT_MAX = 255, GONE = 0x8000 };
enum { PACKED_BYTES_MAX = 2 + (5 + COUNT_MAX * BATCH_VARINTS) * VARINT_BYTES_MAX };

typedef struct {
    PyObject_HEAD
    uint8_t *area;
    uint32_t *slots; /* a position + 1, also of an entry that is gone; 0: the slot is free */
    size_t first, end, capacity, live_bytes; /* all before `first` is gone */
    size_t slots_count, slots_used, count;
    uint64_t origin_ms, origin_offset; /* of the first entry; others store their distance */
    size_t window_batches;
    Py_ssize_t spilled;
    PyObject *spilled_ranges; /* bytes, or NULL for none */
} table;

typedef struct {
    uint64_t id, last_ms;
    uint32_t last_sequence;
    uint16_t epoch;
    size_t count;
} head;

typedef struct {
    uint32_t first, last;
    uint64_t offset, ms;
} batch;

static inline uint64_t take(const uint8_t **from)
{
    uint64_t value = 0;
    for (int shift = 0;; shift += 7) {
        const uint8_t byte = *(*from)++;
        value |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            return value;
    }
}

static inline uint64_t take_distance(const uint8_t **from)
{
    const uint64_t value = take(from);
    return value >> 1 ^ -(value & 1);
}

static inline uint8_t *put_distance(uint8_t *to, uint64_t distance)
{
    return put_varint(to, zigzag((int64_t)distance));
}

static inline size_t size_of(const uint8_t *entry)
{
    return get_be(entry, 2) & (GONE - 1);
}

static inline int is_gone(const uint8_t *entry)
{
    return entry[0] & GONE >> 8;
}

static inline uint64_t id_of(const uint8_t *entry)
{
    entry += 2;
    return take(&entry);
}

/* Returns where the entry's batches begin. */
static const uint8_t *take_head(const table *self, const uint8_t *from, head *it)
{
    from += 2;
    it->id = take(&from);
    it->last_ms = self->origin_ms + take_distance(&from);
    it->count = take(&from);
    it->epoch = (uint16_t)take(&from);
    it->last_sequence = (uint32_t)take(&from);
    return from;
}

static uint8_t *put_head(const table *self, uint8_t *entry, const head *it)
{
    uint8_t *to = put_distance(put_varint(entry + 2, it->id), it->last_ms - self->origin_ms);
    return put_varint(put_varint(put_varint(to, it->count), it->epoch), it->last_sequence);
}

/* What the newest batch stores its distance from. */
static batch before_newest(const table *self, const head *it)
{
    return (batch){it->last_sequence + 1, 0, self->origin_offset, it->last_ms};
}

static batch take_batch(const uint8_t **from, batch before)
{
    const uint64_t sequences = take(from);
    batch it = {.last = before.first - 1 - (uint32_t)(sequences >> 32)};
    it.first = it.last - (uint32_t)sequences;
    it.offset = before.offset - take_distance(from);
    it.ms = before.ms - take_distance(from);
    return it;
}

static uint8_t *put_batch(uint8_t *to, batch it, batch before)
{
    const uint32_t gap = before.first - 1 - it.last, span = it.last - it.first;
    to = put_varint(to, (uint64_t)gap << 32 | span);
    return put_distance(put_distance(to, before.offset - it.offset), before.ms - it.ms);
}

static batch read_batch(const uint8_t *from)
{
    return (batch){(uint32_t)get_be(from, 4), (uint32_t)get_be(from + 4, 4), get_be(from + 8, 8),
                   get_be(from + 16, 8)};
}

static size_t first_slot(const table *self, uint64_t id)
{
    /* The table's address keeps a client from choosing ids that collide. */
    uint64_t hash = (id ^ (uintptr_t)self) * 0x9E3779B97F4A7C15;
    hash = (hash ^ hash >> 32) * 0x9E3779B97F4A7C15;
    return (size_t)((hash >> 32) * self->slots_count >> 32);
}

/* The slot of an id, or the free one that it would get. There must be slots. */
static uint32_t *slot_of(const table *self, uint64_t id)
{
    size_t at = first_slot(self, id);
    while (self->slots[at] && id_of(self->area + self->slots[at] - 1) != id)
        at = at + 1 < self->slots_count ? at + 1 : 0;
    return self->slots + at;
}

static uint8_t *live_at(const table *self, uint32_t slot)
{
    return slot && !is_gone(self->area + slot - 1) ? self->area + slot - 1 : NULL;
}

static uint8_t *find(const table *self, uint64_t id)
{
    return self->count ? live_at(self, *slot_of(self, id)) : NULL;
}

/* The first entry from `*at` on that is not gone, or NULL. `*at` moves behind it. */
static const uint8_t *next_live(const table *self, size_t *at)
{
    while (*at < self->end) {
        const uint8_t *entry = self->area + *at;
        *at += size_of(entry);
        if (!is_gone(entry))
            return entry;
    }
    return NULL;
}

/* Copies the entries to an area that fits them and `more` bytes. -1: MemoryError, no change. */
static int repack(table *self, size_t more)
{
    const table old = *self;
    const size_t capacity = (old.live_bytes + more) * 5 / 4, slots_count = 2 * old.count + 4;
    uint32_t *slots = NULL;
    if (capacity < UINT32_MAX)
        slots = PyMem_Malloc(slots_count * sizeof *slots + capacity);
    if (slots == NULL) {
        PyErr_NoMemory();
        return -1;
    }
    self->slots = memset(slots, 0, slots_count * sizeof *slots);
    self->area = (uint8_t *)(slots + slots_count);
    self->capacity = capacity;
    self->slots_count = slots_count;
    self->slots_used = old.count;
    self->first = self->end = 0;
    size_t at = old.first;
    for (const uint8_t *entry; (entry = next_live(&old, &at)); self->end += size_of(entry)) {
        memcpy(self->area + self->end, entry, size_of(entry));
        *slot_of(self, id_of(entry)) = (uint32_t)self->end + 1;
    }
    PyMem_Free(old.slots);
    return 0;
}

static void drop(table *self, uint8_t *entry)
{
    entry[0] |= GONE >> 8;
    self->live_bytes -= size_of(entry);
    self->count--;
}

static void skip_gone(table *self)
{
    while (self->first < self->end && is_gone(self->area + self->first))
        self->first += size_of(self->area + self->first);
}

/* Makes the bytes up to `end` the newest entry, in place of any with its id. -1: MemoryError. */
static int store(table *self, uint8_t *entry, const uint8_t *end)
{
    const size_t size = (size_t)(end - entry);
    const int is_full =
        self->end + size > self->capacity || 4 * (self->slots_used + 1) > 3 * self->slots_count;
    if (is_full && repack(self, size) < 0)
        return -1;
    uint32_t *slot = slot_of(self, id_of(entry));
    uint8_t *old = live_at(self, *slot);
    if (old != NULL)
        drop(self, old);
    self->slots_used += !*slot;
    *slot = (uint32_t)self->end + 1;
    put_be(entry, size, 2);
    memcpy(self->area + self->end, entry, size);
    self->end += size;
    self->live_bytes += size;
    self->count++;
    return 0;
}

static void choose_origin(table *self, const head *it, uint64_t offset)
{
    if (!self->count) {
        self->origin_ms = it->last_ms;
        self->origin_offset = offset;
    }
}

/* Where the last batch before `end` begins. A varint of the head always precedes it. */
static const uint8_t *without_oldest(const uint8_t *end)
{
    for (int i = 0; i < BATCH_VARINTS; i++)
        for (end--; end[-1] >= 0x80;)
            end--;
    return end;
}

static int add_batch(table *self, head it, batch newest)
{
    uint8_t entry[PACKED_BYTES_MAX];
    const uint8_t *old = find(self, it.id);
    head was = {0};
    const uint8_t *from = old ? take_head(self, old, &was) : NULL;
    size_t kept = was.epoch == it.epoch ? was.count : 0;
    const uint8_t *end = kept ? old + size_of(old) : NULL;
    for (; kept >= self->window_batches; kept--)
        end = without_oldest(end);
    it.count = kept + 1;
    it.last_sequence = newest.last;
    choose_origin(self, &it, newest.offset);
    uint8_t *to = put_batch(put_head(self, entry, &it), newest, before_newest(self, &it));
    if (kept) {
        to = put_batch(to, take_batch(&from, before_newest(self, &was)), newest);
        memcpy(to, from, (size_t)(end - from));
        to += end - from;
    }
    return store(self, entry, to);
}

static size_t unpacked_size(const table *self, const uint8_t *entry)
{
    head it;
    take_head(self, entry, &it);
    return HEAD_BYTES + it.count * WINDOW_ENTRY_BYTES;
}

/* Writes an entry as a snapshot has it, and returns where it ends. */
static uint8_t *unpack(const table *self, const uint8_t *entry, uint8_t *to)
{
    head it;
    const uint8_t *from = take_head(self, entry, &it);
    put_be(to, it.id, 8);
    put_be(to + 8, it.epoch, 2);
    put_be(to + 10, it.last_ms, 8);
    to[18] = (uint8_t)it.count;
    batch one = before_newest(self, &it);
    for (size_t i = it.count; i-- > 0;) {
        uint8_t *place = to + HEAD_BYTES + i * WINDOW_ENTRY_BYTES;
        one = take_batch(&from, one);
        put_be(place, one.first, 4);
        put_be(place + 4, one.last, 4);
        put_be(place + 8, one.offset, 8);
        put_be(place + 16, one.ms, 8);
    }
    return to + HEAD_BYTES + it.count * WINDOW_ENTRY_BYTES;
}

static PyObject *unpacked(const table *self, const uint8_t *entry)
{
    PyObject *made = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)unpacked_size(self, entry));
    if (made != NULL)
        unpack(self, entry, (uint8_t *)PyBytes_AS_STRING(made));
    return made;
}

/* The entry of an id that Python names. NULL may come with an exception. */
static uint8_t *find_named(const table *self, PyObject *id)
{
    int overflow;
    const long long number = PyLong_AsLongLongAndOverflow(id, &overflow);
    return overflow || (number == -1 && PyErr_Occurred()) ? NULL : find(self, (uint64_t)number);
}

int find_producer(PyObject *producers, int64_t id, int16_t *epoch, int64_t *last_sequence)
{
    const uint8_t *entry = find((table *)producers, (uint64_t)id);
    if (entry == NULL)
        return 0;
    head it;
    take_head((table *)producers, entry, &it);
    *epoch = (int16_t)it.epoch;
    *last_sequence = it.count ? (int64_t)it.last_sequence : -1;
    return 1;
}

void prefetch_producer(PyObject *producers, int64_t id, int is_entry)
{
    const table *self = (table *)producers;
    if (!self->count)
        return;
    const uint32_t *slot = self->slots + first_slot(self, (uint64_t)id);
    __builtin_prefetch(is_entry ? self->area + *slot : (const void *)slot);
    __builtin_prefetch(self->area + self->end);
}

static PyObject *table_remember(table *self, PyObject *const *args, Py_ssize_t nargs)
{
    if (nargs != 2 || !PyList_Check(args[0]))
        return PyErr_Format(PyExc_TypeError, "remember takes a list of batches and a time");
    const size_t before = self->count;
    head it = {.last_ms = (uint64_t)PyLong_AsLongLong(args[1])};
    for (Py_ssize_t i = 0; !PyErr_Occurred() && i < PyList_GET_SIZE(args[0]); i++) {
        PyObject *item = PyList_GET_ITEM(args[0], i);
        PyObject **parts = PyTuple_Check(item) ? PySequence_Fast_ITEMS(item) : NULL;
        if (!parts || PyTuple_GET_SIZE(item) != 3 || !PyLong_Check(parts[0])
            || !PyLong_Check(parts[1]) || !PyBytes_Check(parts[2])
            || PyBytes_GET_SIZE(parts[2]) != WINDOW_ENTRY_BYTES)
            return PyErr_Format(PyExc_TypeError, "a batch is an id, an epoch and 24 bytes");
        it.id = (uint64_t)PyLong_AsLongLong(parts[0]);
        it.epoch = (uint16_t)PyLong_AsLong(parts[1]);
        if (!PyErr_Occurred())
            add_batch(self, it, read_batch((const uint8_t *)PyBytes_AS_STRING(parts[2])));
    }
    return PyErr_Occurred() ? NULL : PyLong_FromSize_t(self->count - before);
}

static PyObject *table_load(table *self, PyObject *entries)
{
    char *bytes;
    Py_ssize_t size;
    if (PyBytes_AsStringAndSize(entries, &bytes, &size) < 0)
        return NULL;
    for (const uint8_t *from = (uint8_t *)bytes, *end = from + size; from < end;) {
        if (end - from < HEAD_BYTES || end - from < HEAD_BYTES + from[18] * WINDOW_ENTRY_BYTES)
            return PyErr_Format(PyExc_ValueError, "the last producer's entry is incomplete");
        head it = {get_be(from, 8), get_be(from + 10, 8), 0, (uint16_t)get_be(from + 8, 2),
                   from[18]};
        from += HEAD_BYTES + it.count * WINDOW_ENTRY_BYTES;
        const batch newest = it.count ? read_batch(from - WINDOW_ENTRY_BYTES) : (batch){0};
        it.last_sequence = newest.last;
        choose_origin(self, &it, newest.offset);
        uint8_t entry[PACKED_BYTES_MAX], *to = put_head(self, entry, &it);
        batch before = before_newest(self, &it);
        for (size_t i = 1; i <= it.count; i++) {
            const batch one = read_batch(from - i * WINDOW_ENTRY_BYTES);
            to = put_batch(to, one, before);
            before = one;
        }
        if (store(self, entry, to) < 0)
            return NULL;
    }
    Py_RETURN_NONE;
}

static PyObject *table_encode(table *self, PyObject *Py_UNUSED(none))
{
    const uint8_t *entry;
    size_t size = 0;
    for (size_t at = self->first; (entry = next_live(self, &at));)
        size += unpacked_size(self, entry);
    PyObject *made = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)size);
    uint8_t *to = made ? (uint8_t *)PyBytes_AS_STRING(made) : NULL;
    for (size_t at = self->first; to && (entry = next_live(self, &at));)
        to = unpack(self, entry, to);
    return made;
}

static PyObject *table_get(table *self, PyObject *id)
{
    const uint8_t *entry = find_named(self, id);
    return entry ? unpacked(self, entry) : PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

/* Takes the reference to `item`, which may be NULL with an exception. A failure clears the list. */
static void push(PyObject **list, PyObject *item)
{
    if (item == NULL || PyList_Append(*list, item) < 0)
        Py_CLEAR(*list);
    Py_XDECREF(item);
}

static PyObject *table_idlest(table *self, PyObject *args)
{
    Py_ssize_t count;
    PyObject *kept;
    if (!PyArg_ParseTuple(args, "nO!", &count, &PyDict_Type, &kept))
        return NULL;
    PyObject *found = PyList_New(0);
    const uint8_t *entry;
    size_t at = self->first;
    while (found && PyList_GET_SIZE(found) < count && (entry = next_live(self, &at))) {
        const int is_kept = is_producer_in(kept, (int64_t)id_of(entry));
        if (is_kept <= 0)
            push(&found, is_kept ? NULL : unpacked(self, entry));
    }
    return found;
}

static PyObject *table_remove(table *self, PyObject *entries)
{
    if (!PyList_Check(entries))
        return PyErr_Format(PyExc_TypeError, "remove takes a list of entries");
    for (Py_ssize_t i = 0; i < PyList_GET_SIZE(entries); i++) {
        PyObject *item = PyList_GET_ITEM(entries, i);
        if (!PyBytes_Check(item) || PyBytes_GET_SIZE(item) < HEAD_BYTES)
            return PyErr_Format(PyExc_TypeError, "an entry is bytes, as a snapshot has them");
        uint8_t *entry = find(self, get_be((const uint8_t *)PyBytes_AS_STRING(item), 8));
        if (entry != NULL)
            drop(self, entry);
    }
    skip_gone(self);
    if (3 * self->live_bytes < 2 * self->capacity && repack(self, 0) < 0)
        return NULL;
    Py_RETURN_NONE;
}

static PyObject *table_index(PyObject *Py_UNUSED(none), PyObject *args)
{
    enum { ID_BYTES = 8, PLACE_BYTES = 16 };
    PyObject *entries;
    long long position;
    if (!PyArg_ParseTuple(args, "O!L", &PyList_Type, &entries, &position))
        return NULL;
    const Py_ssize_t count = PyList_GET_SIZE(entries);
    PyObject *ids = PyBytes_FromStringAndSize(NULL, count * ID_BYTES);
    PyObject *places = ids ? PyBytes_FromStringAndSize(NULL, count * PLACE_BYTES) : NULL;
    uint64_t at = (uint64_t)position;
    for (Py_ssize_t i = 0; places != NULL && i < count; i++) {
        PyObject *item = PyList_GET_ITEM(entries, i);
        if (!PyBytes_Check(item) || PyBytes_GET_SIZE(item) < HEAD_BYTES) {
            PyErr_SetString(PyExc_TypeError, "an entry is bytes, as a snapshot has them");
            break;
        }
        const uint8_t *entry = (const uint8_t *)PyBytes_AS_STRING(item);
        uint8_t *place = (uint8_t *)PyBytes_AS_STRING(places) + i * PLACE_BYTES;
        memcpy(PyBytes_AS_STRING(ids) + i * ID_BYTES, entry, ID_BYTES);
        put_be(place, at, 8);
        put_be(place + 8, (uint64_t)PyBytes_GET_SIZE(item), 4);
        put_be(place + 12, native_crc32c(0, entry, PyBytes_GET_SIZE(item)), 4);
        at += (uint64_t)PyBytes_GET_SIZE(item);
    }
    PyObject *both = PyErr_Occurred() ? NULL : PyTuple_Pack(2, ids, places);
    Py_XDECREF(ids);
    Py_XDECREF(places);
    return both;
}

static PyObject *table_last_uses(table *self, PyObject *args)
{
    Py_ssize_t skips, step;
    if (!PyArg_ParseTuple(args, "nn", &skips, &step))
        return NULL;
    if (skips < 0 || step < 1)
        return PyErr_Format(PyExc_ValueError, "the first is at least 0, and the step at least 1");
    PyObject *found = PyList_New(0);
    const uint8_t *entry;
    for (size_t at = self->first; found && (entry = next_live(self, &at)); skips--) {
        if (skips == 0) {
            head it;
            take_head(self, entry, &it);
            push(&found, PyLong_FromLongLong((int64_t)it.last_ms));
            skips = step;
        }
    }
    return found;
}

static Py_ssize_t table_length(table *self)
{
    return (Py_ssize_t)self->count;
}

static int table_contains(table *self, PyObject *id)
{
    return find_named(self, id) ? 1 : PyErr_Occurred() ? -1 : 0;
}

static PyObject *table_new(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    static char *names[] = {"", NULL};
    Py_ssize_t batches;
    if (!PyArg_ParseTupleAndKeywords(args, kwargs, "n", names, &batches))
        return NULL;
    if (batches < 1 || batches > COUNT_MAX)
        return PyErr_Format(PyExc_ValueError, "a window has 1 to 255 batches");
    table *self = (table *)type->tp_alloc(type, 0);
    if (self != NULL)
        self->window_batches = (size_t)batches;
    return (PyObject *)self;
}

static void table_dealloc(table *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyMem_Free(self->slots);
    Py_XDECREF(self->spilled_ranges);
    type->tp_free(self);
    Py_DECREF(type);
}

int is_producer_table(PyObject *object)
{
    return Py_TYPE(object)->tp_dealloc == (destructor)table_dealloc;
}

int may_be_spilled(PyObject *producers, int64_t id)
{
    const table *self = (table *)producers;
    if (self->spilled <= 0 || self->spilled_ranges == NULL)
        return 0;
    int64_t range[2];
    const char *all = PyBytes_AS_STRING(self->spilled_ranges);
    /* New ids are mostly the highest, so the search begins there. */
    for (size_t at = (size_t)PyBytes_GET_SIZE(self->spilled_ranges) / sizeof range; at-- > 0;) {
        memcpy(range, all + at * sizeof range, sizeof range);
        if (range[0] <= id)
            return id <= range[1];
    }
    return 0;
}

int64_t next_idlest(PyObject *producers, size_t *at)
{
    *at = Py_MAX(*at, ((table *)producers)->first);
    const uint8_t *entry = next_live((table *)producers, at);
    return entry == NULL ? -1 : (int64_t)id_of(entry);
}

int is_producer_in(PyObject *dictionary, int64_t id)
{
    if (!PyDict_GET_SIZE(dictionary))
        return 0;
    PyObject *key = PyLong_FromLongLong(id);
    const int result = key == NULL ? -1 : PyDict_Contains(dictionary, key);
    Py_XDECREF(key);
    return result;
}

/* As `ProducerState._forget_idle`, for one id. */
static int forget_idlest(table *self, int64_t ids_max, PyObject *kept)
{
    if ((int64_t)self->count + self->spilled - PyDict_GET_SIZE(kept) <= ids_max)
        return 0;
    if (self->spilled > 0) {
        self->spilled--;
        return 0;
    }
    skip_gone(self);
    size_t at = self->first;
    for (const uint8_t *entry; (entry = next_live(self, &at));) {
        const int is_kept = is_producer_in(kept, (int64_t)id_of(entry));
        if (is_kept == 0)
            drop(self, (uint8_t *)entry);
        if (is_kept <= 0)
            return is_kept;
    }
    return 0;
}

int remember_stamped(PyObject *producers, const uint8_t *stamped, int64_t append_ms,
                     int64_t ids_max, PyObject *kept)
{
    table *self = (table *)producers;
    const size_t before = self->count;
    const uint32_t first = (uint32_t)get_be(stamped + 53, 4);
    const uint32_t last = (first + (uint32_t)get_be(stamped + 23, 4)) & INT32_MAX;
    const int knows_time = get_be(stamped + 21, 2) & APPEND_TIME_BIT;
    const uint64_t ms = knows_time ? get_be(stamped + 35, 8) : (uint64_t)append_ms;
    const head it = {.id = get_be(stamped + 43, 8),
                     .last_ms = (uint64_t)append_ms,
                     .epoch = (uint16_t)get_be(stamped + 51, 2)};
    if (add_batch(self, it, (batch){first, last, get_be(stamped, 8), ms}) < 0)
        return -1;
    return self->count > before ? forget_idlest(self, ids_max, kept) : 0;
}

static PyObject *table_set_spilled_ranges(table *self, PyObject *ranges)
{
    if (!PyBytes_CheckExact(ranges))
        return PyErr_Format(PyExc_TypeError, "the ranges are bytes");
    Py_XSETREF(self->spilled_ranges, Py_NewRef(ranges));
    Py_RETURN_NONE;
}

#define METHOD(name, flags) {#name, (PyCFunction)(void (*)(void))table_##name, flags, NULL}

static PyMethodDef table_methods[] = {
    METHOD(remember, METH_FASTCALL),
    METHOD(load, METH_O),
    METHOD(encode, METH_NOARGS),
    METHOD(get, METH_O),
    METHOD(idlest, METH_VARARGS),
    METHOD(remove, METH_O),
    METHOD(index, METH_VARARGS | METH_STATIC),
    METHOD(last_uses, METH_VARARGS),
    METHOD(set_spilled_ranges, METH_O),
    {NULL, NULL, 0, NULL},
};

static PyMemberDef table_members[] = {
    {"spilled", T_PYSSIZET, offsetof(table, spilled), 0, NULL},
    {0},
};

static PyType_Slot table_slots[] = {
    {Py_tp_doc, "The producers that a log has in memory, the longest idle first."},
    {Py_tp_new, table_new},
    {Py_tp_dealloc, table_dealloc},
    {Py_tp_methods, table_methods},
    {Py_tp_members, table_members},
    {Py_sq_length, table_length},
    {Py_sq_contains, table_contains},
    {0, NULL},
};

PyType_Spec producer_table_spec = {
    .name = "logd.native._compiled.ProducerTable",
    .basicsize = sizeof(table),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE,
    .slots = table_slots,
};
