/* Tails: the newest batches of each log, in memory. native.h has the rules of all these files.
 *
 * The journal alone makes a tail's batches durable, and their segment gets them later. A tail
 * changes the counters of its log and partition in place. `_compiled.pyi` describes the types. */
#ifndef LOGD_TAILS_H
#define LOGD_TAILS_H

#include "native.h"

enum {
    /* `RUN_BYTES_MAX` of logd/runtime/writer/disk_operations.py. */
    RUN_BYTES_MAX = 256 * 1024,
    /* `ENTRY` of logd/storage/journal_format.py begins with the key. */
    KEY_BYTES = 20,
    ENTRY_BYTES = 48,
    /* `STAGED_BYTES_MAX` of logd/storage/sync.py. More is cheaper to sync than to copy. */
    JOURNALED_BYTES_MAX = 32 * 1024,
    CHAINS = 4096,
};

typedef struct tail tail;
typedef struct cursor cursor;

/* Where a batch in memory begins. `trims` is how often the tails had been trimmed by then. */
typedef struct {
    int64_t offset, append_ms;
    uint32_t position, trims;
} mark;

/* Where a log goes on, and how far: `GrowingLog.tail_end`, in its order. */
typedef struct {
    segment_counters *segment;
    PyObject *producers, *open_transactions;
    long long base_offset, interval, producers_max;
    long long offset_max, position_max, leader_epoch, roll_at_ms, ahead_ms_max, stamps_time;
} log_end;

/* `TailTerms` of logd/runtime/replicas/tail_terms.py, in its order. */
typedef struct {
    int64_t write_epoch, batch_bytes_max, ahead_ms_max, checks_records, read_epoch;
    int64_t start_offset, in_sync;
} tail_terms;

/* An append that the next frame makes durable. The objects are owned. */
typedef struct {
    tail *tail;
    /* Its gathered run, the reply to its copy, or NULL for an operation of Python. */
    PyObject *source;
    int64_t next_offset;
} unsynced;

typedef struct {
    PyObject_HEAD
    PyObject *on_ready, *on_delayed, *on_evict, *track;
    /* Lists of tails: with something to append now, or after `release`; with memory; and those
     * that may have followers. */
    PyObject *ready, *delayed, *kept, *resting;
    /* What is called once the present call from Python has done its own work. */
    PyObject *calls;
    /* The commit under way: its entries for the frame, and an `unsynced` for each. */
    buffer entries, unsynced;
    long long room, now_ms, monotonic_ms, journal_file, new_producers;
    long long open_bytes, open_batches, memory_bytes, memory_bytes_max, owed_bytes;
    /* What makes a date of an append time, as of the last commit. */
    long long calendar_offset_ms;
    long long appended_batches, delayed_runs, shipped_chunks, reads;
    long long sifted_frames;
    uint32_t trims;
    char is_committing;
    /* All tails by their keys, without a reference. */
    tail *chains[CHAINS];
} tails;
#define TAILS_OBJECTS(DO) \
    DO(on_ready) DO(on_delayed) DO(on_evict) DO(track) DO(ready) DO(delayed) DO(kept) DO(resting) \
    DO(calls)

/* A leader's end of one follower's stream. */
typedef struct {
    PyObject_HEAD
    tails *all;
    PyObject *on_due, *on_news, *on_answered;
    /* Lists of the tails with records to send, and with news. */
    PyObject *due, *news;
} shipper;
#define SHIPPER_OBJECTS(DO) DO(on_due) DO(on_news) DO(on_answered) DO(due) DO(news) DO(all)

/* A follower's end of that stream. */
typedef struct {
    PyObject_HEAD
    tails *all;
    /* `due` lists the tails that may owe a position. */
    PyObject *on_due, *due;
} receiver;
#define RECEIVER_OBJECTS(DO) DO(on_due) DO(due) DO(all)

/* A position or a chunk that has arrived. The masks have a `FIELD` for each one besides the key. */
enum { ENTRY_FIELDS = 16 };
#define FIELD(number) (1u << (number))
typedef struct {
    int64_t numbers[ENTRY_FIELDS];
    span bytes;
    unsigned has_numbers, has_bytes;
} replica_entry;

/* Frames that are being written. `ended` is a list. */
typedef struct {
    PyObject *ended;
    buffer open;
    int entries;
} replica_frames;

/* The fields of a ReplicateRequest and its positions; of a ReplicateResponse and its chunks. */
enum { POSITIONS = 3, CHUNKS = 1, ENTRY_EPOCH = 3 };
enum { POSITION_NODE_EPOCH = 4, POSITION_END, POSITION_LAST_EPOCH, POSITION_START = 8 };
enum { CHUNK_RECORDS = 4, CHUNK_TIME, CHUNK_HIGH_WATERMARK, CHUNK_START };
enum { CHUNK_REPLICATED_END = 11, CHUNK_FORGOTTEN_END };

/* A follower in sync of a shipped partition. */
typedef struct {
    shipper *shipper;
    /* It has `end_offset`, and gets nothing further until it has reported `sent_end`. */
    int64_t end_offset, sent_end, node_epoch, start_offset;
    /* When it last had all that was written, if it lacks something; when its chunk was sent. */
    int64_t caught_up_ms, sent_ms;
    int64_t told_high_watermark;
    /* `awaits_python`: the chunk under way is one that Python has sent. */
    char is_due, has_news, awaits_python;
} follower;

/* Whose work a tail does while the machine of its partition rests. */
enum { NO_ROLE, LEADER, FOLLOWER };

struct tail {
    PyObject_HEAD
    tails *all;
    partition_counters *owner;
    PyObject *key, *traffic;
    /* The gathered batches that no commit has taken, or the frame with a follower's chunk. */
    run *open;
    PyObject *chunk;
    /* While it is armed, it owns the objects of `end`, which holds while the log has `version`. */
    log_counters *log;
    log_end end;
    int64_t version;
    /* The segment of the batches in memory; NULL without any. */
    PyObject *segment;
    /* A leader's durable runs that wait for the high watermark; a follower's reply to a chunk. */
    PyObject *waiting, *reply;
    receiver *receiver;

    tail_terms terms;
    char has_terms, is_listed, is_kept, is_resting_listed, is_journaled, is_watched, is_writing;
    /* A leader tells the replicated end only if its topic compacts. */
    char role, compacts, owes_position;
    /* The operations of Python for this log that no round has done yet. */
    long long queued;
    cursor *cursors;

    buffer bytes, marks;
    /* The file has all below `written`. From `plain_offset` on, each offset has a record that
     * clients may see. */
    int64_t next_offset, written, plain_offset;
    /* The base offset of its last append. */
    int64_t appended_from;

    /* For a role. `own_end` is durable, and followers may get all below `shipped_end`. */
    int64_t role_epoch, own_end, shipped_end, log_start, forgotten_end;
    /* What a follower was told. */
    int64_t leader_high_watermark;
    buffer followers;
    /* Of the chunk that waits. */
    span chunk_records;
    int64_t chunk_ms;
    /* The last frame of which it has declined an entry. A later entry must not pass that one. */
    long long declined_in;
    tail *next_in_chain;
    uint8_t key_bytes[KEY_BYTES];
};
#define TAIL_OBJECTS(DO) \
    DO(all) DO(owner) DO(key) DO(traffic) DO(open) DO(chunk) DO(log) DO(end.segment) \
    DO(end.producers) DO(end.open_transactions) DO(segment) DO(waiting) DO(reply) DO(receiver)

/* The cursors of one connection or stream. */
typedef struct {
    PyObject_HEAD
    PyObject *on_news;
    /* Those that may have news, the oldest first. */
    cursor *touched, **touched_end;
    char wants_news;
    /* The Fetch request under way: the cursors of a full one, in its order, and its terms. */
    buffer listed;
    long long requests, correlation_id, min_bytes, bytes_max, records_bytes, partitions_read;
    int version;
    char has_request, is_full, is_committed;
} tail_reader;

/* The longest entry of a Fetch request, without its tags. */
enum { FETCH_ENTRY_BYTES_MAX = 32 };

/* A reader's place in one tail. The objects are owned, and NULL once it is closed. */
struct cursor {
    PyObject_HEAD
    tail *tail;
    tail_reader *reader;
    PyObject *topic;
    cursor *next, **back, *next_touched, **back_touched;
    long long id, offset, told_end, told_start;
    /* Where it is once the frame that was encoded for it is sent. */
    int64_t next_offset, next_start, next_bytes;
    /* For Kafka's port: the last request that named it, and what that said. */
    long long request;
    int64_t leader_epoch, last_epoch, bytes_max;
    uint8_t entry[FETCH_ENTRY_BYTES_MAX];
    char entry_bytes, is_forgotten;
};

enum { TRANSACTIONAL_BIT = 0x10 };

static inline int64_t size_of(const uint8_t *batch)
{
    return signed_at(batch + LENGTH_AT, 4) + LENGTH_PREFIX_BYTES;
}

static inline int64_t offsets_of(const uint8_t *batch)
{
    return signed_at(batch + LAST_DELTA_AT, 4) + 1;
}

static inline int has_sequence(const uint8_t *batch)
{
    return signed_at(batch + PRODUCER_AT, 8) >= 0 && signed_at(batch + SEQUENCE_AT, 4) >= 0;
}

static inline Py_ssize_t marks_count(const tail *it)
{
    return (Py_ssize_t)(it->marks.size / sizeof(mark));
}

static inline mark *mark_at(const tail *it, Py_ssize_t index)
{
    return (mark *)it->marks.at + index;
}

/* Outdates the log's views, but not what the tail knows of it. */
static inline void count_change(tail *it, log_counters *log)
{
    it->version++;
    log->_version++;
}

static inline follower *followers_end(const tail *it)
{
    return (follower *)it->followers.at + it->followers.size / sizeof(follower);
}

#define EACH_FOLLOWER(each, it) \
    for (follower *each = (follower *)(it)->followers.at; \
         (it)->followers.size && each < followers_end(it); each++)

/* Fills a structure of nothing but numbers from a tuple of as many. */
static inline int read_numbers(PyObject *tuple, void *into, size_t size)
{
    const Py_ssize_t count = (Py_ssize_t)(size / sizeof(int64_t));
    if (!PyTuple_Check(tuple) || PyTuple_GET_SIZE(tuple) != count)
        return PyErr_Format(PyExc_TypeError, "a tuple of %zd numbers is needed", count), -1;
    for (Py_ssize_t i = 0; i < count; i++) {
        const int64_t number = PyLong_AsLongLong(PyTuple_GET_ITEM(tuple, i));
        if (number == -1 && PyErr_Occurred())
            return -1;
        memcpy((int64_t *)into + i, &number, sizeof number);
    }
    return 0;
}

static inline tail **chain_of(tails *all, const uint8_t *key)
{
    /* A topic's id is random, and its partitions get adjacent chains. */
    return all->chains + (get_be(key + KEY_BYTES - 8, 4) + get_be(key + KEY_BYTES - 4, 4)) % CHAINS;
}

/* Returns the items of a list as a new one, and leaves it empty. */
static inline PyObject *take_all(PyObject *list)
{
    PyObject *all = PyList_GetSlice(list, 0, PY_SSIZE_T_MAX);
    if (all != NULL && PyList_SetSlice(list, 0, PY_SSIZE_T_MAX, NULL) < 0)
        Py_CLEAR(all);
    return all;
}

/* Raises AssertionError unless an invariant holds. */
static inline int require(int holds, const char *invariant)
{
    if (!holds)
        PyErr_SetString(PyExc_AssertionError, invariant);
    return holds ? 0 : -1;
}

/* prefetching.c */
enum { PREFETCHED = 16 };
enum { FOR_APPEND, FOR_ANSWERS, FOR_FRAMES };
/* Has the processor load what a pass needs of up to `PREFETCHED` tails. It changes nothing. */
void prefetch_tails(tail *const *some, Py_ssize_t count, int purpose);
/* An item of a list, for a pass over all of them. */
tail *listed_tail(PyObject *list, Py_ssize_t index, int purpose);

/* segment_runs.c */
/* For verified batches that continue the segment and its epoch. `producers` may be NULL. */
int count_batches(const log_end *into, span stored, int64_t append_ms);
PyObject *native_verify_run(PyObject *module, PyObject *args);
PyObject *native_count_run(PyObject *module, PyObject *args);

/* tail_memory.c */
/* Makes room for so many bytes and batches of `end.segment`. 0: the budget has none. */
int reserve_memory(tail *it, size_t size, size_t batches);
/* Whole batches from the one that holds `offset`, below `limit`: one, and more within `bytes_max`.
 * Empty if that one is not in memory. `first` and `last` get their marks. */
span read_memory(const tail *it, int64_t offset, int64_t limit, int64_t bytes_max,
                 int64_t *next_offset, const mark **first, const mark **last);
int forget_memory(tail *it);
PyObject *tail_read(tail *self, PyObject *args);
PyObject *tail_owed(tail *self, PyObject *args);
PyObject *tail_note_written(tail *self, PyObject *args);
PyObject *tail_forget(tail *self, PyObject *none);
PyObject *tails_trim(tails *self, PyObject *trims_kept);
PyObject *tails_owing(tails *self, PyObject *bytes_min);

/* tail_state.c */
/* Has `terms` hold, which may call Python. */
int need_terms(tail *it);
/* Lists a tail that has something to append, unless operations of Python precede that. */
int note_open(tail *it);
/* Counts what has been opened or taken. */
void count_open(tail *it, int64_t bytes, int64_t batches);
/* Has Python queue what is open. */
int evict(tail *it);
/* A callable without arguments waits in `calls` for `call_back`. */
int call_later(tails *all, PyObject *callable);
int call_back(tails *all);
int touch_cursor(cursor *it);
void untouch_cursor(cursor *it);
int touch_cursors(tail *it);

/* continuing.c */
/* Batches that have been found to continue a log. */
typedef struct {
    const log_end *end;
    int is_copy, bits;
    uint64_t number;
    int64_t count, size, offset, new_producers;
} continuing;
/* The objects are borrowed. */
int read_log_end(PyObject *tuple, log_end *into);
/* 0: no batch continues the log at this time. `count_max` bounds those that will be checked. */
int begin_check(continuing *it, const log_end *end, int is_copy, int64_t now_ms, int64_t count_max);
/* Whether the first batch of `bytes` continues the others. 0 may come with an exception. */
int continues(continuing *it, span bytes);
/* Whether the new producers could make the log forget another of the same batches. */
int displaces_any(const continuing *it);
/* Returns the offset behind the batch. */
int64_t stamp(uint8_t *batch, int64_t offset, const log_end *end);
PyObject *native_stamp_run(PyObject *module, PyObject *args);

/* tail_append.c */
void disarm(tail *it);
/* These append all the batches or none. 1: they are appended; 0: Python has to. `source` is that
 * of `unsynced`. A producer's batches are stamped, and a leader's are verified. */
int append_produced(tail *it, span batches, int64_t leader_epoch, int is_journaled,
                    PyObject *source);
int append_gathered(tail *it, run *gathered, int is_journaled, PyObject *source);
int append_copied(tail *it, span batches, int64_t append_ms, int is_journaled, PyObject *source);

/* publishing.c */
/* The partition's high watermark has moved. */
int note_committed(tail *it, settling *given);
/* Lists a tail, and has `on_first` called later if it is the only one. */
int enlist(tail *it, PyObject *list, PyObject *on_first);
/* Has a leader's follower get the records that it lacks, once it has reported its last chunk. */
int note_due(tail *it, follower *to);
/* A leader has appended. */
int note_shippable(tail *it);
/* Moves a leader's high watermark as far as all replicas in sync have come. */
int advance(tail *it, settling *given);
/* A leader's run is as durable here as its topic promises. */
int settle_durable(tail *it, run *durable, settling *given);
int note_watchers(tail *it);

/* replica_frames.c */
/* 1: the entry is taken; 0: nothing has changed, and no Python has run. */
typedef int (*entry_taker)(void *taker, tail *it, const replica_entry *said);
/* Offers each entry to the tail of its partition. Returns a frame of what is left, in its order. */
PyObject *sift_frame(tails *all, PyObject *frame, int field, entry_taker take, void *taker);
/* `fields` are those behind the key. It runs no Python before it has copied `records`. */
int put_entry(replica_frames *into, int field, const tail *of, span fields, span records);
/* Returns the list, unless an exception is set. */
PyObject *end_frames(replica_frames *it);

/* shipping.c */
extern PyTypeObject shipper_type;
PyObject *tail_lead(tail *self, PyObject *args);
PyObject *tail_stop_leading(tail *self, PyObject *none);
PyObject *tails_lagging(tails *self, PyObject *since_ms);

/* receiving.c */
extern PyTypeObject receiver_type;
PyObject *tail_follow(tail *self, PyObject *args);
PyObject *tail_stop_following(tail *self, PyObject *none);
/* 1: a follower's chunk is appended; 0: Python has to. */
int append_chunk(tail *it);
/* That chunk is durable. */
int report_position(tail *it);

/* cursors.c */
extern PyTypeObject cursor_type;
PyObject *reader_follow(tail_reader *self, PyObject *args);
/* 1: `found` has all that a cursor lacks, which may be nothing; 0: Python has to read for it. */
int read_news(cursor *it, span *found);
/* Moves a cursor behind `size` bytes that end at `next_offset`. */
int count_read(cursor *it, int64_t next_offset, int64_t size);

/* kafka_fetch.c */
PyObject *reader_take_fetch(tail_reader *self, PyObject *args);
PyObject *reader_answer_fetch(tail_reader *self, PyObject *args);

/* stream_fetch.c */
PyObject *reader_encode_frames(tail_reader *self, PyObject *room);
PyObject *reader_advance(tail_reader *self, PyObject *cursors);

/* tail_reader.c */
extern PyTypeObject tail_reader_type;

/* tail.c */
extern PyTypeObject tail_type;

/* commit.c */
extern PyTypeObject tails_type;

/* gathering.c */
/* Adds a batch to the open run of its partition, or gives it to Python in a run of its own. */
int gather_batch(inlet *from, const checked_batch *it, request *request, uint64_t id,
                 int64_t arrived_ns);

/* kafka_requests.c */
/* Returns how many bytes it has taken. */
Py_ssize_t take_kafka_requests(inlet *self, span received, int64_t now_ns);
PyObject *inlet_take_kafka(inlet *self, PyObject *received);

/* stream_requests.c */
PyObject *inlet_take_message(inlet *self, PyObject *args);

/* sockets.c */
PyObject *hub_sort_out(hub *self, PyObject *events);
PyObject *hub_read(hub *self, PyObject *time_ns);

/* hub.c */
extern PyTypeObject hub_type;

/* inlet.c */
extern PyTypeObject inlet_type;

#endif
