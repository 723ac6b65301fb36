/* The batches that a tail has in memory: the end of one segment, of which the file may lack some.
 *
 * Memory drops no byte that the file lacks, except by `forget`. Any thread calls these functions,
 * so none of them lets go of the GIL between looking at the memory and copying it. */

#include "tails.h"

/* A busy tail keeps about so much of what its file has, and reuses the rest of its memory. Fresh
 * memory costs a page fault for each 4 KiB, and freeing much of it stops the loop. */
enum { KEPT_BYTES = 2 * 1024 * 1024 };

static int64_t first_position(const tail *it)
{
    return mark_at(it, 0)->position;
}

static int64_t end_position(const tail *it)
{
    return first_position(it) + (int64_t)it->bytes.size;
}

static int64_t position_of(const tail *it, Py_ssize_t index)
{
    return index < marks_count(it) ? mark_at(it, index)->position : end_position(it);
}

static int64_t offset_of(const tail *it, Py_ssize_t index)
{
    return index < marks_count(it) ? mark_at(it, index)->offset : it->next_offset;
}

static int64_t owed_bytes(const tail *it)
{
    return marks_count(it) ? end_position(it) - it->written : 0;
}

static int resize(tail *it, buffer *part, size_t capacity)
{
    uint8_t *moved = PyMem_Realloc(part->at, capacity);
    if (moved == NULL)
        return PyErr_NoMemory(), -1;
    it->all->memory_bytes += (long long)capacity - (long long)part->capacity;
    *part = (buffer){moved, part->size, capacity};
    return 0;
}

static size_t capacity_for(const buffer *part, size_t more)
{
    const size_t needed = part->size + more;
    return needed <= part->capacity ? part->capacity : needed + needed / 2;
}

static void drop_start(buffer *part, size_t size)
{
    part->size -= size;
    memmove(part->at, part->at + size, part->size);
}

static void drop_oldest(tail *it, Py_ssize_t count)
{
    drop_start(&it->bytes, (size_t)(position_of(it, count) - first_position(it)));
    drop_start(&it->marks, (size_t)count * sizeof(mark));
}

static void reuse_memory(tail *it)
{
    const int64_t kept_from = Py_MIN(end_position(it) - KEPT_BYTES, it->written);
    /* Waiting for half of them moves each byte about once. */
    if (2 * (kept_from - first_position(it)) < (int64_t)it->bytes.size)
        return;
    Py_ssize_t old = 0;
    while (position_of(it, old + 1) <= kept_from)
        old++;
    drop_oldest(it, old);
}

int reserve_memory(tail *it, size_t size, size_t batches)
{
    tails *all = it->all;
    const int continues = it->segment == NULL
                          || (it->segment == (PyObject *)it->end.segment
                              && (!marks_count(it) || end_position(it) == it->end.segment->size));
    if (require(continues, "Python has a tail forget its memory before it changes the segment") < 0)
        return -1;
    if (it->bytes.size > KEPT_BYTES)
        reuse_memory(it);
    const size_t bytes = capacity_for(&it->bytes, size);
    const size_t marks = capacity_for(&it->marks, batches * sizeof(mark));
    const size_t growth = bytes + marks - it->bytes.capacity - it->marks.capacity;
    if (all->memory_bytes + (long long)growth > all->memory_bytes_max)
        return 0;
    if (!it->is_kept && PyList_Append(all->kept, (PyObject *)it) < 0)
        return -1;
    it->is_kept = 1;
    if (it->segment == NULL) {
        if (PyObject_SetAttr((PyObject *)it->end.segment, names.tail, (PyObject *)it) < 0)
            return -1;
        it->segment = Py_NewRef(it->end.segment);
        it->written = it->end.segment->size;
        it->plain_offset = it->next_offset = it->end.segment->next_offset;
    }
    const int failed = (bytes > it->bytes.capacity && resize(it, &it->bytes, bytes) < 0)
                       || (marks > it->marks.capacity && resize(it, &it->marks, marks) < 0);
    return failed ? -1 : 1;
}

/* The last batch that begins at or below `offset`. Most readers are at the end. */
static Py_ssize_t find_offset(const tail *it, int64_t offset)
{
    Py_ssize_t low = 0, high = marks_count(it) - 1;
    if (mark_at(it, high)->offset <= offset)
        return high;
    while (high - low > 1) {
        const Py_ssize_t middle = (low + high) / 2;
        *(mark_at(it, middle)->offset <= offset ? &low : &high) = middle;
    }
    return low;
}

span read_memory(const tail *it, int64_t offset, int64_t limit, int64_t bytes_max,
                 int64_t *next_offset, const mark **first, const mark **last)
{
    if (!marks_count(it) || offset < offset_of(it, 0) || offset >= Py_MIN(it->next_offset, limit))
        return (span){0};
    const Py_ssize_t from = find_offset(it, offset);
    const int64_t position = position_of(it, from);
    Py_ssize_t end = find_offset(it, limit - 1) + 1;
    if (end > from + 1 && position_of(it, end) - position > bytes_max)
        for (end = from + 1; position_of(it, end + 1) - position <= bytes_max;)
            end++;
    *next_offset = offset_of(it, end);
    *first = mark_at(it, from);
    *last = mark_at(it, end - 1);
    return (span){it->bytes.at + (position - first_position(it)), position_of(it, end) - position};
}

int forget_memory(tail *it)
{
    it->all->owed_bytes -= owed_bytes(it);
    it->all->memory_bytes -= (long long)(it->bytes.capacity + it->marks.capacity);
    release(&it->bytes);
    release(&it->marks);
    PyObject *segment = it->segment;
    it->segment = NULL;
    const int result = segment == NULL ? 0 : PyObject_SetAttr(segment, names.tail, Py_None);
    Py_XDECREF(segment);
    return result;
}

PyObject *tail_read(tail *self, PyObject *args)
{
    PyObject *segment;
    long long offset, bytes_max, limit;
    if (!PyArg_ParseTuple(args, "OLLL", &segment, &offset, &bytes_max, &limit))
        return NULL;
    int64_t next_offset;
    const mark *first, *last;
    const span found = read_memory(self, offset, limit, bytes_max, &next_offset, &first, &last);
    if (!found.size || segment != self->segment)
        Py_RETURN_NONE;
    /* Making the tuple first could run the collector, and with it other threads. */
    PyObject *batches = PyBytes_FromStringAndSize((const char *)found.at, found.size);
    return Py_BuildValue("NL", batches, (long long)next_offset);
}

PyObject *tail_owed(tail *self, PyObject *args)
{
    PyObject *segment;
    long long from = 0, end = INT64_MAX;
    if (!PyArg_ParseTuple(args, "O|LL", &segment, &from, &end))
        return NULL;
    span owed = {(const uint8_t *)"", 0};
    if (segment == self->segment && owed_bytes(self)) {
        from = Py_MAX(from, self->written);
        end = Py_MIN(end, end_position(self));
        if (from < end)
            owed = (span){self->bytes.at + (from - first_position(self)), end - from};
    }
    return Py_BuildValue("LN", from, PyBytes_FromStringAndSize((const char *)owed.at, owed.size));
}

PyObject *tail_note_written(tail *self, PyObject *args)
{
    PyObject *segment;
    long long position;
    if (!PyArg_ParseTuple(args, "OL", &segment, &position))
        return NULL;
    if (segment == self->segment && position > self->written) {
        if (require(position - self->written <= owed_bytes(self), "only owed bytes are written"))
            return NULL;
        self->all->owed_bytes -= position - self->written;
        self->written = position;
    }
    Py_RETURN_NONE;
}

PyObject *tail_forget(tail *self, PyObject *Py_UNUSED(none))
{
    return forget_memory(self) < 0 ? NULL : Py_NewRef(Py_None);
}

static int shrink(tail *it, buffer *part)
{
    return resize(it, part, part->size + part->size / 2);
}

static int is_old(const tail *it, Py_ssize_t index, uint32_t trims_kept)
{
    return it->all->trims - mark_at(it, index)->trims > trims_kept
           && position_of(it, index + 1) <= it->written;
}

static int trim(tail *it, uint32_t trims_kept)
{
    const Py_ssize_t count = marks_count(it);
    /* Waiting for half of them moves each byte about once. */
    Py_ssize_t old = trims_kept && count ? (count - 1) / 2 : 0;
    if (count && !is_old(it, old, trims_kept))
        return 0;
    while (old < count && is_old(it, old, trims_kept))
        old++;
    if (old == count)
        return forget_memory(it);
    drop_oldest(it, old);
    return shrink(it, &it->bytes) < 0 ? -1 : shrink(it, &it->marks);
}

PyObject *tails_trim(tails *self, PyObject *trims_kept)
{
    const uint32_t kept = (uint32_t)PyLong_AsUnsignedLong(trims_kept);
    PyObject *all = PyErr_Occurred() ? NULL : take_all(self->kept);
    self->trims++;
    for (Py_ssize_t i = 0; all != NULL && i < PyList_GET_SIZE(all); i++) {
        tail *it = (tail *)PyList_GET_ITEM(all, i);
        if (!PyErr_Occurred())
            trim(it, kept);
        if ((it->is_kept = it->segment != NULL))
            PyList_Append(self->kept, (PyObject *)it);
    }
    Py_XDECREF(all);
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

PyObject *tails_owing(tails *self, PyObject *bytes_min)
{
    const int64_t least = PyLong_AsLongLong(bytes_min);
    PyObject *owners = PyErr_Occurred() ? NULL : PyList_New(0);
    for (Py_ssize_t i = 0; owners != NULL && i < PyList_GET_SIZE(self->kept); i++) {
        const tail *it = (tail *)PyList_GET_ITEM(self->kept, i);
        if (owed_bytes(it) >= Py_MAX(least, 1) && PyList_Append(owners, (PyObject *)it->owner) < 0)
            Py_CLEAR(owners);
    }
    return owners;
}
