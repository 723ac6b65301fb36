/* Idempotent producers: their ids, their requests of one record, and the check of each response. */

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "load.h"

enum { PRODUCE = 0, PRODUCE_VERSION = 7, INIT_PRODUCER_ID = 22 };
enum { COORDINATOR_LOAD_IN_PROGRESS = 14, COORDINATOR_NOT_AVAILABLE = 15 };
enum { NONE = -1, ACKS_ALL = -1, MAGIC = 2, TIMEOUT_MS = 30000, RETRY_US = 50000 };
/* In a batch: where the bytes begin that its length counts, and those that its checksum covers. */
enum { COUNTED_FROM = 12, CHECKED_FROM = 21 };

static int64_t ask_for_id(Link *link)
{
    const double deadline = read_clock(CLOCK_MONOTONIC) + PATIENCE_S;
    for (;;) {
        uint8_t frame[SMALL_FRAME_BYTES];
        uint8_t *to = put_header(frame, INIT_PRODUCER_ID, 1, 0);
        to = put_int(to, NONE, 2); /* transactional id */
        Reader response = link_ask(link, frame, put_int(to, TIMEOUT_MS, 4));
        take_int(&response, 4); /* throttle time */
        int error = (int)take_int(&response, 2);
        if (!error)
            return take_int(&response, 8);
        /* A new broker has no block of ids yet. */
        bool is_early = error == COORDINATOR_LOAD_IN_PROGRESS || error == COORDINATOR_NOT_AVAILABLE;
        if (!is_early || read_clock(CLOCK_MONOTONIC) > deadline)
            fail("the server gives no producer id: error %d", error);
        usleep(RETRY_US);
    }
}

static void connect_producer(Producer *producer, const Options *options, int port)
{
    int *led = zeroed((size_t)options->partitions, sizeof *led);
    for (int partition = 0; partition < options->partitions; partition++) {
        if (options->leader_ports[partition] == port)
            led[producer->partition_count++] = partition;
    }
    producer->partitions = led;
    producer->sequences = zeroed((size_t)options->partitions, sizeof *producer->sequences);
    link_open(&producer->link, port);
    producer->id = ask_for_id(&producer->link);
}

Producer *connect_producers(const Options *options)
{
    int *ports = zeroed((size_t)options->partitions, sizeof *ports), leaders = 0;
    for (int partition = 0; partition < options->partitions; partition++) {
        int known = 0;
        while (known < leaders && ports[known] != options->leader_ports[partition])
            known++;
        if (known == leaders)
            ports[leaders++] = options->leader_ports[partition];
    }
    Producer *producers = zeroed((size_t)options->connections, sizeof *producers);
    for (int i = 0; i < options->connections; i++)
        connect_producer(&producers[i], options, ports[i % leaders]);
    return producers;
}

static uint8_t *put_record(uint8_t *to)
{
    uint8_t head[16];
    uint8_t *end = put_int(head, 0, 3); /* attributes, and the deltas of time and offset */
    end = put_varint(end, NONE);        /* key */
    end = put_varint(end, VALUE_BYTES);
    to = put_varint(to, (int)(end - head) + VALUE_BYTES + 1);
    to = mempcpy(to, head, (size_t)(end - head));
    memset(to, 'x', (size_t)VALUE_BYTES);
    return put_varint(to + VALUE_BYTES, 0); /* headers */
}

static uint8_t *put_batch(uint8_t *batch, Producer *producer, int partition)
{
    const int32_t sequence = producer->sequences[partition]++;
    const int64_t now_ms = (int64_t)(1e3 * read_clock(CLOCK_REALTIME_COARSE));
    uint8_t *to = put_int(batch + CHECKED_FROM, 0, 2); /* attributes */
    to = put_int(to, 0, 4);                            /* last offset delta */
    to = put_int(to, now_ms, 8);                       /* first time */
    to = put_int(to, now_ms, 8);                       /* latest time */
    to = put_int(to, producer->id, 8);
    to = put_int(to, 0, 2); /* a new id has the epoch 0 */
    to = put_int(to, sequence, 4);
    to = put_int(to, 1, 4); /* records */
    uint8_t *end = put_record(to);

    to = put_int(batch, 0, 8); /* base offset */
    to = put_int(to, end - batch - COUNTED_FROM, 4);
    to = put_int(to, NONE, 4); /* leader epoch */
    to = put_int(to, MAGIC, 1);
    put_int(to, crc32c(batch + CHECKED_FROM, end), 4);
    return end;
}

/* Each request has a system call of its own, as in a client that has just been given a record. */
void producer_send(Producer *producer, const Options *options, int partition)
{
    uint8_t frame[SMALL_FRAME_BYTES];
    uint8_t *to = put_header(frame, PRODUCE, PRODUCE_VERSION, producer->sent & INT32_MAX);
    to = put_int(to, NONE, 2); /* transactional id */
    to = put_int(to, ACKS_ALL, 2);
    to = put_int(to, TIMEOUT_MS, 4);
    to = put_string(put_int(to, 1, 4), options->topic);
    to = put_int(put_int(to, 1, 4), partition, 4);
    uint8_t *batch = to + 4;
    uint8_t *end = put_batch(batch, producer, partition);
    put_int(to, end - batch, 4);
    producer->flying[producer->sent++ % IN_FLIGHT] = partition;
    link_send(&producer->link, frame, end);
}

static bool is_text(Reader found, const char *text)
{
    size_t size = (size_t)(found.end - found.at);
    return size == strlen(text) && memcmp(found.at, text, size) == 0;
}

bool producer_take_answer(Producer *producer, const Options *options, Answer *answer)
{
    Reader response;
    if (!link_take_frame(&producer->link, &response))
        return false;
    if (producer->answered == producer->sent
        || take_int(&response, 4) != (producer->answered & INT32_MAX))
        fail("a response is not for the oldest request of its connection");
    answer->partition = producer->flying[producer->answered++ % IN_FLIGHT];
    if (take_int(&response, 4) != 1 || !is_text(take_string(&response), options->topic)
        || take_int(&response, 4) != 1 || take_int(&response, 4) != answer->partition)
        fail("a response names other partitions than its request");
    answer->error = (int)take_int(&response, 2);
    answer->offset = take_int(&response, 8);
    take_bytes(&response, 8 + 8 + 4); /* append time, log start offset, throttle time */
    if (response.at != response.end)
        fail("a response has bytes behind its last field");
    return true;
}
