/* Takes a request of logd's own Produce stream: a ProduceRequest of proto/logd/v1/log.proto.
 *
 * `ProduceStream._start` in logd/rpc/produce.py is the definition. Only what logd's clients write
 * is read here. A message with any other field, or a number beyond its type, is left to protobuf.
 */

#include "protobuf.h"
#include "tails.h"

enum { TAG_BATCH = 1 << 3 | BYTES };
enum {
    TAG_ID = 1 << 3 | NUMBER,
    TAG_TOPIC_ID = 2 << 3 | BYTES,
    TAG_PARTITION = 3 << 3 | NUMBER,
    TAG_LEADER_EPOCH = 4 << 3 | NUMBER,
    TAG_ACKS = 5 << 3 | NUMBER,
    TAG_RECORDS = 6 << 3 | BYTES,
};

typedef struct {
    uint64_t id, partition, leader_epoch, acks;
    reader topic_id, records;
} batch_message;

/* Returns whether the message is ordinary. A field that comes again replaces its value. */
static int read_batch(reader from, batch_message *it)
{
    *it = (batch_message){0};
    while (!from.failed && from.at < from.end) {
        switch (*from.at++) {
        case TAG_ID: it->id = take_varint(&from); break;
        case TAG_TOPIC_ID: it->topic_id = take_bytes(&from); break;
        case TAG_PARTITION: it->partition = take_varint(&from); break;
        case TAG_LEADER_EPOCH: it->leader_epoch = take_varint(&from); break;
        case TAG_ACKS: it->acks = take_varint(&from); break;
        case TAG_RECORDS: it->records = take_bytes(&from); break;
        default: from.failed = 1;
        }
    }
    /* In zigzag form, the acks 0, -1 and 1 are 0, 1 and 2. */
    return !from.failed && it->topic_id.at != NULL && it->records.at != NULL && it->acks <= 2
           && it->partition <= INT32_MAX
           && (it->leader_epoch <= INT32_MAX || it->leader_epoch == UINT64_MAX);
}

/* As `check_batch`. */
static int check_message(const inlet *self, const batch_message *it, checked_batch *checked)
{
    static const int32_t acks[] = {0, -1, 1};
    *checked = (checked_batch){
        .bytes = {it->records.at, it->records.end - it->records.at},
        .leader_epoch = it->leader_epoch == UINT64_MAX ? -1 : (int32_t)it->leader_epoch,
        .acks = acks[it->acks],
    };
    PyObject *topic_id =
        PyBytes_FromStringAndSize((char *)it->topic_id.at, it->topic_id.end - it->topic_id.at);
    const int result = topic_id ? check_batch(self, topic_id, (int32_t)it->partition, checked) : -1;
    Py_XDECREF(topic_id);
    return result;
}

PyObject *inlet_take_message(inlet *self, PyObject *args)
{
    PyObject *message;
    Py_ssize_t count_max, count = 0, owed = 0;
    if (!PyArg_ParseTuple(args, "Sn", &message, &count_max))
        return NULL;
    const uint8_t *bytes = (const uint8_t *)PyBytes_AS_STRING(message);
    const Py_ssize_t size = PyBytes_GET_SIZE(message);
    const int64_t now_ns = hub_now_ns(self->hub), room = PyErr_Occurred() ? -1 : inlet_room(self);
    reader from = {bytes, bytes + size, 0};
    checked_batch checked[REQUEST_BATCHES_MAX];
    uint64_t ids[REQUEST_BATCHES_MAX];
    int result = room < 0 ? -1 : 0 < size && size <= Py_MIN(room, SMALL_REQUEST_BYTES);
    while (result > 0 && from.at < from.end) {
        batch_message next;
        result = count < Py_MIN(count_max, REQUEST_BATCHES_MAX) && *from.at++ == TAG_BATCH
                 && read_batch(take_bytes(&from), &next);
        if (result) {
            ids[count] = next.id;
            result = check_message(self, &next, &checked[count++]);
        }
    }
    if (result > 0 && note_request(self, checked[0].acks) < 0)
        result = -1;
    self->hub->is_taking++;
    for (Py_ssize_t i = 0; result > 0 && i < count; i++) {
        owed += checked[i].acks != 0;
        if (gather_batch(self, &checked[i], NULL, ids[i], now_ns) < 0)
            result = -1;
    }
    self->hub->is_taking--;
    forget_batches(checked, count);
    return result < 0 || charge_budgets(self) < 0 ? NULL : PyLong_FromSsize_t(result ? owed : -1);
}
