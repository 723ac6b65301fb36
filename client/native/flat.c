/* Protobuf messages of one repeated field of flat entries, from and to tuples: pack_flat and
 * unpack_flat. logd_wire/flat.py describes rows and layouts. Both return None for whatever is out
 * of the ordinary, and the caller then asks protobuf. */

#include "decode.h"

enum {
    ID_BYTES = 16,
    ID_TAG = 1 << 3 | 2,
    NUMBER_TAG = 2 << 3,
    FIELDS_MAX = 16, /* tags of one byte */
    /* A key, and a tag and a varint for every field. */
    HEAD_BYTES_MAX = 2 + ID_BYTES + FIELDS_MAX * (1 + VARINT_BYTES_MAX),
};

/* One item of a row, as a layout spells it. */
typedef struct {
    uint8_t index, number, kind;
} column;

typedef struct {
    uint8_t entry_tag;
    const column *columns;
    Py_ssize_t count;
} layout;

/* -1 with ValueError unless every item behind the key has one column, and bytes come last. */
static int read_layout(PyObject *spelled, layout *to)
{
    Py_ssize_t size = PyBytes_CheckExact(spelled) ? PyBytes_GET_SIZE(spelled) : 0;
    int sound = size % 3 == 1 && size / 3 < FIELDS_MAX;
    if (sound) {
        const uint8_t *bytes = (const uint8_t *)PyBytes_AS_STRING(spelled);
        *to = (layout){(uint8_t)(bytes[0] << 3 | 2), (const column *)(bytes + 1), size / 3};
        sound = bytes[0] > 0 && bytes[0] < FIELDS_MAX;
    }
    unsigned seen = 1;
    for (Py_ssize_t i = 0; sound && i < to->count; i++) {
        column it = to->columns[i];
        sound = it.index <= to->count && !(seen >> it.index & 1) && it.number > 2
                && it.number < FIELDS_MAX && it.kind && strchr("iqszobynt", it.kind)
                && (it.kind != 'y' || i == to->count - 1);
        seen |= sound ? 1u << it.index : 0;
    }
    if (!sound)
        PyErr_SetString(PyExc_ValueError, "not a layout of flat messages");
    return sound ? 0 : -1;
}

static int64_t largest(uint8_t kind)
{
    return kind == 'b' ? 1 : kind == 'i' || kind == 's' ? INT32_MAX : INT64_MAX;
}

static uint8_t *put_number(uint8_t *to, uint64_t value)
{
    for (; value > 0x7F; value >>= 7)
        *to++ = (uint8_t)(value | 0x80);
    *to++ = (uint8_t)value;
    return to;
}

/* Returns where the field ends; NULL: the item is not ordinary. */
static uint8_t *put_field(uint8_t *to, uint8_t number, uint8_t kind, PyObject *item)
{
    if (kind == 'n')
        return item == Py_None ? to : NULL;
    if (kind == 't')
        return PyTuple_CheckExact(item) && PyTuple_GET_SIZE(item) == 0 ? to : NULL;
    if (kind == 'y') {
        if (!PyBytes_CheckExact(item))
            return NULL;
        *to++ = (uint8_t)(number << 3 | 2);
        return put_number(to, (uint64_t)PyBytes_GET_SIZE(item));
    }
    if (kind == 'b' ? !PyBool_Check(item) : !PyLong_CheckExact(item))
        return NULL;
    int overflow, zigzag = kind == 's' || kind == 'z';
    int64_t value = PyLong_AsLongLongAndOverflow(item, &overflow);
    if (overflow || value > largest(kind) || value < (zigzag || kind == 'o' ? -1 : 0))
        return NULL;
    if (value == (kind == 'o' ? -1 : 0))
        return to;
    *to++ = (uint8_t)(number << 3);
    return put_number(to, !zigzag ? (uint64_t)value : value < 0 ? 1 : (uint64_t)value << 1);
}

/* Writes an entry to `to`, or only measures it if that is NULL. Its size; 0: it is not ordinary. */
static size_t put_entry(uint8_t *to, const layout *how, PyObject *row)
{
    if (!PyTuple_Check(row) || PyTuple_GET_SIZE(row) != how->count + 1)
        return 0;
    PyObject *key = PyTuple_GET_ITEM(row, 0), *payload = NULL;
    if (!PyTuple_Check(key) || PyTuple_GET_SIZE(key) != 2)
        return 0;
    PyObject *id = PyTuple_GET_ITEM(key, 0);
    if (!PyBytes_CheckExact(id) || PyBytes_GET_SIZE(id) != ID_BYTES)
        return 0;
    uint8_t head[HEAD_BYTES_MAX] = {ID_TAG, ID_BYTES}, prefix[1 + VARINT_BYTES_MAX];
    memcpy(head + 2, PyBytes_AS_STRING(id), ID_BYTES);
    uint8_t *end = put_field(head + 2 + ID_BYTES, NUMBER_TAG >> 3, 'i', PyTuple_GET_ITEM(key, 1));
    for (Py_ssize_t i = 0; end != NULL && i < how->count; i++) {
        column it = how->columns[i];
        end = put_field(end, it.number, it.kind, PyTuple_GET_ITEM(row, it.index));
        if (it.kind == 'y')
            payload = PyTuple_GET_ITEM(row, it.index);
    }
    if (end == NULL)
        return 0;
    size_t head_size = (size_t)(end - head);
    size_t payload_size = payload == NULL ? 0 : (size_t)PyBytes_GET_SIZE(payload);
    prefix[0] = how->entry_tag;
    size_t prefix_size = (size_t)(put_number(prefix + 1, head_size + payload_size) - prefix);
    if (to != NULL) {
        memcpy(to, prefix, prefix_size);
        memcpy(to + prefix_size, head, head_size);
        if (payload != NULL)
            memcpy(to + prefix_size + head_size, PyBytes_AS_STRING(payload), payload_size);
    }
    return prefix_size + head_size + payload_size;
}

PyObject *speed_pack_flat(PyObject *module, PyObject *args)
{
    (void)module;
    PyObject *spelled, *rows;
    layout how;
    if (!PyArg_ParseTuple(args, "OO!", &spelled, &PyTuple_Type, &rows)
        || read_layout(spelled, &how) < 0)
        return NULL;
    size_t size = 0;
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(rows); i++) {
        size_t more = put_entry(NULL, &how, PyTuple_GET_ITEM(rows, i));
        if (more == 0 || (size += more) > INT32_MAX)
            Py_RETURN_NONE;
    }
    PyObject *made = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)size);
    if (made == NULL)
        return NULL;
    /* All that was measured is immutable. */
    uint8_t *to = (uint8_t *)PyBytes_AS_STRING(made);
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(rows); i++)
        to += put_entry(to, &how, PyTuple_GET_ITEM(rows, i));
    return made;
}

/* Returns what follows a varint of at most `bytes_max`, which is at most 9; NULL: there is none. */
static const uint8_t *take_number(const uint8_t *at, const uint8_t *end, int bytes_max,
                                  int64_t *value)
{
    *value = 0;
    for (int i = 0; i < bytes_max && at < end; i++) {
        *value |= (int64_t)(*at & 0x7F) << 7 * i;
        if (*at++ < 0x80)
            return at;
    }
    return NULL;
}

/* The fields of an entry, by their numbers. Of bytes, `values` has the size. */
typedef struct {
    unsigned present;
    int64_t values[FIELDS_MAX];
    const uint8_t *bytes[FIELDS_MAX];
} entry;

/* Whether these bytes are fields with the tags in `known`, and a key among them. */
static int take_entry(const uint8_t *at, const uint8_t *end, const char *known, entry *to)
{
    while (at < end) {
        uint8_t tag = *at++, number = tag >> 3;
        if (!known[tag] || !(at = take_number(at, end, tag & 2 ? 4 : 9, &to->values[number])))
            return 0;
        to->present |= 1u << number;
        if (tag & 2) {
            if (to->values[number] > end - at)
                return 0;
            to->bytes[number] = at;
            at += to->values[number];
        }
    }
    return to->values[1] == ID_BYTES && to->values[2] <= INT32_MAX;
}

/* A new reference; NULL without an exception: the value is out of its range. */
static PyObject *item_of(const entry *from, column it)
{
    int64_t value = from->values[it.number];
    if (it.kind == 'n')
        Py_RETURN_NONE;
    if (it.kind == 't')
        return PyTuple_New(0);
    if (it.kind == 'y')
        return PyBytes_FromStringAndSize((const char *)from->bytes[it.number], (Py_ssize_t)value);
    if (it.kind == 's' || it.kind == 'z')
        value = value & 1 ? ~(value >> 1) : value >> 1;
    if (it.kind == 'o' && !(from->present >> it.number & 1))
        value = -1;
    if (value < -1 || value > largest(it.kind))
        return NULL;
    return it.kind == 'b' ? PyBool_FromLong((long)value) : PyLong_FromLongLong(value);
}

/* Gives `item` to a new tuple; 0 if it is NULL. */
static int fill(PyObject *tuple, Py_ssize_t index, PyObject *item)
{
    PyTuple_SET_ITEM(tuple, index, item);
    return item != NULL;
}

/* A tuple of NULL items. */
static PyObject *new_tuple(PyTypeObject *type, Py_ssize_t size)
{
    PyObject *made = type->tp_alloc(type, size);
    if (made != NULL)
        forget_hash((PyTupleObject *)made);
    return made;
}

/* As `item_of`, for the whole row. */
static PyObject *row_of(const entry *from, const layout *how, PyTypeObject *row_type,
                        PyTypeObject *key_type)
{
    PyObject *row = new_tuple(row_type, how->count + 1);
    if (row == NULL)
        return NULL;
    PyObject *key = new_tuple(key_type, 2);
    int whole = fill(row, 0, key)
                && fill(key, 0, PyBytes_FromStringAndSize((const char *)from->bytes[1], ID_BYTES))
                && fill(key, 1, PyLong_FromLongLong(from->values[2]));
    for (Py_ssize_t i = 0; whole && i < how->count; i++)
        whole = fill(row, how->columns[i].index, item_of(from, how->columns[i]));
    if (!whole)
        Py_CLEAR(row);
    return row;
}

PyObject *speed_unpack_flat(PyObject *module, PyObject *args)
{
    (void)module;
    PyObject *spelled, *data, *row_type, *key_type;
    Py_ssize_t rows_max;
    layout how;
    if (!PyArg_ParseTuple(args, "OSOOn", &spelled, &data, &row_type, &key_type, &rows_max)
        || read_layout(spelled, &how) < 0)
        return NULL;
    if (!speed_is_plain_tuple(row_type) || !speed_is_plain_tuple(key_type))
        Py_RETURN_NONE;
    char known[256] = {[ID_TAG] = 1, [NUMBER_TAG] = 1};
    for (Py_ssize_t i = 0; i < how.count; i++) {
        column it = how.columns[i];
        known[it.number << 3 | (it.kind == 'y' ? 2 : 0)] = it.kind != 'n' && it.kind != 't';
    }
    const uint8_t *at = (const uint8_t *)PyBytes_AS_STRING(data);
    const uint8_t *end = at + PyBytes_GET_SIZE(data);
    PyObject *rows = PyList_New(0);
    while (rows != NULL && at < end) {
        entry found = {0};
        int64_t size;
        PyObject *row = NULL;
        if (PyList_GET_SIZE(rows) < rows_max && *at == how.entry_tag
            && (at = take_number(at + 1, end, 4, &size)) != NULL && size <= end - at
            && take_entry(at, at + size, known, &found)) {
            at += size;
            row = row_of(&found, &how, (PyTypeObject *)row_type, (PyTypeObject *)key_type);
        }
        if (row == NULL || PyList_Append(rows, row) < 0)
            Py_CLEAR(rows);
        Py_XDECREF(row);
    }
    if (rows == NULL && !PyErr_Occurred())
        Py_RETURN_NONE;
    return rows;
}
